import { describe, expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import type { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { keys } from "../../shared/model/keys.ts";
import { type OrderRecord, orderRecordSchema } from "../../shared/model/records.ts";
import type { WorkerSpecInput } from "../../shared/model/worker-spec.ts";
import { AgentDirectory } from "../directory/agent-directory.ts";
import { AgentWorld } from "../testing/agent-world.ts";
import { fakeTraffic } from "../traffic/testing/fake-traffic.ts";
import { Assignment } from "./assignment.ts";
import { KeyWatches } from "./key-watches.ts";
import { LogTails } from "./log-tails.ts";

const startWaits = ["predecessor", "socket", "secrets", "directory", "adoption", "exits"] as const;
const stopWaits = ["exit", "tail"] as const;
const finishWaits = ["flush", "commit"] as const;
type Wait = (typeof startWaits | typeof stopWaits | typeof finishWaits)[number];

/** Long enough for the calls to the store that two starts make. */
const settleMs = 150;

/** Makes the first call of one kind hang until `resume` or `fail` is called. */
class Gate {
  hangsAt: Wait | undefined;
  #call: { resolve(): void; reject(error: Error): void } | undefined;
  readonly #clock: SteppedClock;

  constructor(clock: SteppedClock) {
    this.#clock = clock;
  }

  async pass(wait: Wait): Promise<void> {
    if (wait !== this.hangsAt) return;
    this.hangsAt = undefined;
    await new Promise<void>((resolve, reject) => {
      this.#call = { resolve, reject };
    });
  }

  /** Delays the result of a method, but not its effect. */
  guard<Owner extends object>(owner: Owner, name: keyof Owner, waitOf: (first: unknown) => Wait) {
    const method = owner[name] as (...args: unknown[]) => Promise<unknown>;
    Reflect.set(owner, name, (...args: unknown[]) =>
      method.apply(owner, args).finally(() => this.pass(waitOf(args[0]))),
    );
  }

  resume(): Promise<void> {
    this.#call!.resolve();
    return this.#clock.advance(settleMs);
  }

  fail(): Promise<void> {
    this.#call!.reject(new Error("broken"));
    return this.#clock.advance(settleMs);
  }
}

async function assign(hangsAt?: Wait, spec: Partial<WorkerSpecInput> = {}) {
  const world = new AgentWorld();
  const { clock, disk, processes } = world;
  processes.stopTakesMs = 0;
  world.store.commit([], [{ put: "secret", value: "hidden" }]);
  const createRevision = world.order({
    name: "web",
    run: { command: ["web"] },
    secrets: { SECRET: "secret" },
    restart: { policy: "on-failure" },
    ...spec,
  });
  const order = orderRecordSchema.parse(world.json(keys.order("one", "web", "0")));
  const folder = await AgentDirectory.open({ path: "/data" }, { disk, randomId: () => "id" });
  const common = { store: world.store.client({ clock }), clock, disk, folder, log: silentLogger };
  const tails = new LogTails("one", { ...common, store: world.store.client({ clock }) });
  const gate = new Gate(clock);
  gate.hangsAt = hangsAt;
  gate.guard(common.store, "readKeys", (read) => (String(read) === "secret" ? "secrets" : "exits"));
  gate.guard(common.store, "commit", () => "commit");
  gate.guard(folder, "acquire", () => "directory");
  gate.guard(tails, "finish", () => "tail");
  gate.guard(tails, "flush", () => "flush");
  const canReload = vi.fn(() => false);
  const assignment = new Assignment(
    {
      agent: "one",
      endpoints: "",
      order,
      createRevision,
      after: gate.pass("predecessor"),
      withUser: (it) => it,
    },
    {
      ...common,
      tails,
      keyWatches: new KeyWatches(common),
      traffic: fakeTraffic("one", common),
      createInstance: (options, host) => {
        const instance = Object.assign(processes.createInstance(options, host), { canReload });
        gate.guard(instance, "adopt", () => "adoption");
        gate.guard(instance, "stop", () => "exit");
        return instance;
      },
      openChannel: async () => {
        await gate.pass("socket");
        return { path: "/channel", send() {}, configure() {}, async close() {} };
      },
      isSafe: () => true,
      onChange() {},
      onWarning() {},
    },
  );
  const onFinished = vi.fn();
  void assignment.finished.then(onFinished);
  await clock.advance(settleMs);
  const change = (fields: Partial<OrderRecord>) => {
    assignment.follow({ ...assignment.order, ...fields });
    return clock.advance(settleMs);
  };
  const observe = () => ({
    generations: processes.living.map(({ generation }) => generation),
    started: processes.started,
    hasClaim: world.json(keys.claim("web", "0")) !== undefined,
    hasFinished: onFinished.mock.calls.length > 0,
    isStopped: assignment.isStopped,
  });
  return { world, clock, processes, assignment, gate, canReload, change, observe };
}

const interruptions = {
  stop: (it: Assignment) => it.follow({ ...it.order, stop: true }),
  hold: (it: Assignment) => it.hold(0),
  drop: (it: Assignment) => it.drop(),
  detach: (it: Assignment) => it.detach(),
};
const endings = [
  ["stop", { hasClaim: false, hasFinished: true, isStopped: true }],
  ["hold", { hasClaim: true, hasFinished: false, isStopped: true }],
  ["drop", { hasClaim: true, hasFinished: true, isStopped: true }],
  ["detach", { hasClaim: true, hasFinished: true, isStopped: false }],
] as const;

describe.each(startWaits)("while a start waits for the %s", (wait) => {
  test.each(endings)("a repeated %s prevents the process", async (name, ending) => {
    const { assignment, gate, clock, observe } = await assign(wait);
    interruptions[name](assignment);
    await clock.advance(100);
    interruptions[name](assignment);
    // An earlier agent may have left a process, so the slot stays claimed while the call hangs.
    expect(observe()).toMatchObject({ hasClaim: true, hasFinished: false, isStopped: false });
    await gate.resume();
    expect(observe()).toMatchObject({ started: 0, ...ending });
  });

  test("the last of two new generations runs", async () => {
    const { gate, change, observe } = await assign(wait);
    await change({ generation: 2 });
    await change({ generation: 3 });
    await gate.resume();
    expect(observe()).toMatchObject({ generations: [3], isStopped: false });
  });

  test("a hold that is lifted and a restart start one process", async () => {
    const { assignment, gate, change, observe } = await assign(wait);
    assignment.hold(0);
    await change({ restarts: 1 });
    await gate.resume();
    expect(observe()).toMatchObject({ generations: [1], started: 1 });
  });
});

test.each(startWaits.slice(1))("a start is retried after an error from the %s", async (wait) => {
  const { assignment, gate, clock, observe } = await assign(wait);
  await gate.fail();
  expect(assignment.state.message).toBe("Retrying after an error: broken");
  await clock.advance(2_000 + settleMs);
  expect(observe().generations).toEqual([1]);
  expect(assignment.state.message).toBe("");
});

describe.each(stopWaits)("while a replacement waits for the old instance's %s", (wait) => {
  test.each(endings)("a %s prevents the new process", async (name, ending) => {
    const { assignment, gate, change, observe } = await assign(wait);
    await change({ generation: 2 });
    interruptions[name](assignment);
    await gate.resume();
    expect(observe()).toMatchObject({ generations: [], started: 1, ...ending });
  });

  test("a restart is ignored, and an intermediate generation is skipped", async () => {
    const { assignment, gate, change, observe } = await assign(wait);
    await change({ generation: 2 });
    await change({ generation: 3, restarts: 1 });
    expect(assignment.state.generation).toBe(1);
    await gate.resume();
    expect(observe()).toMatchObject({ generations: [3], started: 2 });
  });
});

describe.each(finishWaits)("while a finished job waits for the %s", (wait) => {
  test("a new generation does not get its result", async () => {
    const { world, assignment, processes, gate, change, clock } = await assign(wait, {
      kind: "job",
    });
    processes.exit("web", "0", 0);
    await clock.advance(settleMs);
    await change({ generation: 2 });
    await gate.resume();
    expect(world.keysUnder("scheduler/results/")).toEqual([keys.result("web", "0", 1)]);
    expect(assignment.isFinished).toBe(true);
    assignment.drop();
    expect(assignment.isFinished).toBe(false);
  });

  test.each(["drop", "detach"] as const)("a %s prevents further writes", async (name) => {
    const { assignment, processes, gate, observe, clock } = await assign(wait, { kind: "job" });
    processes.exit("web", "0", 0);
    await clock.advance(settleMs);
    interruptions[name](assignment);
    await gate.resume();
    expect(observe()).toMatchObject({ hasFinished: true, hasClaim: wait === "flush" });
    expect(assignment.isFinished).toBe(false);
  });
});

test.each(["stop", "drop"] as const)("a later order does not undo a %s", async (name) => {
  const { assignment, gate, change, observe } = await assign("exit");
  interruptions[name](assignment);
  assignment.hold(0);
  await change({ stop: false, restarts: 1 });
  await gate.resume();
  expect(observe()).toMatchObject({ generations: [], started: 1, hasFinished: true });
});

test.each([
  ["process", {}],
  ["drain", { expose: { port: 8080 } }],
])("a deadline cuts short a stop whose %s hangs", async (_, spec) => {
  const { assignment, processes, clock, change, observe } = await assign(undefined, spec);
  processes.living[0]!.stopTakesMs = Number.POSITIVE_INFINITY;
  await change({ stop: true });
  assignment.hold(clock.now() + 100);
  await clock.advance(90);
  expect(observe()).toMatchObject({ generations: [1], hasClaim: true });
  await clock.advance(10);
  expect(observe().generations).toEqual([]);
  await clock.advance(settleMs);
  expect(observe()).toMatchObject({ generations: [], hasClaim: false });
});

test("a service can be held and resumed, or fail and be restarted, more than once", async () => {
  const { assignment, processes, change, observe, clock } = await assign();
  for (const restarts of [1, 2]) {
    assignment.hold(0);
    await clock.advance(settleMs);
    expect(observe()).toMatchObject({ generations: [], isStopped: true });
    await change({});
    processes.exit("web", "0", 1);
    await clock.advance(settleMs);
    expect(assignment.isStopped).toBe(true);
    await change({ restarts });
    expect(observe()).toMatchObject({ started: 1 + 2 * restarts, isStopped: false });
  }
});

test("an exit just before a reload does not make the next instance count as stopped", async () => {
  const { processes, gate, canReload, change, observe } = await assign();
  canReload.mockReturnValueOnce(true);
  gate.hangsAt = "secrets";
  await change({ generation: 2 });
  processes.exit("web", "0", 1);
  await gate.resume();
  expect(observe()).toMatchObject({ generations: [2], isStopped: false });
});

test("a shutdown does not make an instance drain after its order was deleted", async () => {
  const { assignment, observe, clock } = await assign(undefined, { expose: { port: 8080 } });
  assignment.drop();
  assignment.hold(Number.POSITIVE_INFINITY);
  await clock.advance(settleMs);
  expect(observe()).toMatchObject({ generations: [], hasFinished: true });
});
