import { expect, test } from "vitest";
import { SteppedClock } from "../../io/testing/stepped-clock.ts";
import type { AwaitedChange } from "../../scheduler/commands/view/change-outcome.ts";
import { rollBackWorker } from "../../scheduler/commands/workers/roll-back.ts";
import { PlanWorld, specOf, type TestSpec } from "../../scheduler/planner/testing/plan-world.ts";
import {
  createWorker,
  deleteWorker,
  replaceWorker,
  restartWorker,
  scaleWorker,
  stopWorker,
} from "../../scheduler/shared/changes/worker-changes.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { waitForChanges } from "./wait-for-changes.ts";

const web = { name: "web", count: 2 };
const job = { name: "job", kind: "job" } as const;
const tick = { name: "tick", kind: "job", schedule: { cron: "0 0 1 1 *" } } as const;

function open(...specs: TestSpec[]) {
  const world = new PlanWorld(new SteppedClock());
  world.agent("a");
  world.outcomes.set("job/1", "done");
  for (const spec of specs) world.worker(spec);
  world.run(2);
  return { world, author: world.author };
}

/** Starts waiting. The returned function runs the scheduler for some seconds, and returns "pending", "ok" or the error. */
function wait(world: PlanWorld, changes: AwaitedChange[], timeoutMs?: number) {
  const clock = world.store.clock as SteppedClock;
  let outcome = "pending";
  waitForChanges(world.store.client(), changes, { print: () => {}, clock, timeoutMs }).then(
    () => {
      outcome = "ok";
    },
    (error: Error) => {
      outcome = error.message;
    },
  );
  return async (seconds: number) => {
    for (let second = 0; second < seconds && outcome === "pending"; second++) {
      await clock.advance(500);
      world.settle();
      await clock.advance(500);
      world.pass(1_000);
    }
    return outcome;
  };
}

test.each([
  ["done", /^ok$/],
  ["crashed", /^job has failed/],
] as const)("a job is awaited for as long as it runs, until it is %s", async (fate, outcome) => {
  const { world, author } = open();
  world.outcomes.set("job/1", "ready");
  const after = wait(world, [await createWorker(author, specOf(job))]);
  expect(await after(70)).toBe("pending");
  world.outcomes.set("job/1", fate);
  expect(await after(2)).toMatch(outcome);
});

test("an explicit timeout also applies to a running job", async () => {
  const { world, author } = open(job);
  const after = wait(world, [await restartWorker(author, "job")], 2_000);
  expect(await after(5)).toMatch(/^job has not finished after 2 s/);
});

test("a long update is awaited, but one that makes no progress is not", async () => {
  const { world, author } = open({ ...web, update: { healthyMs: 40_000 } });
  const after = wait(world, [await restartWorker(author, "web")]);
  expect(await after(75)).toBe("pending");
  expect(await after(15)).toBe("ok");
  world.outcomes.set("web", "starting");
  expect(await wait(world, [await restartWorker(author, "web")])(65)).toMatch(/^web is not ready/);
});

test.each(["stop-first", "start-first"] as const)(
  "an update succeeds once it cannot be rolled back (%s)",
  async (order) => {
    const spec = { name: "web", update: { order } };
    const { world, author } = open(spec);
    expect(await wait(world, [await restartWorker(author, "web")])(10)).toBe("ok");
    expect(world.view("web")).toMatchObject({
      status: "running",
      deployment: { state: "succeeded" },
    });
    const after = wait(world, [await replaceWorker(author, specOf({ ...spec, priority: 1 }))]);
    expect(await after(3)).toBe("pending");
    world.outcomes.set("web/3", "failed");
    expect(await after(3)).toMatch(/^web was rolled back/);
  },
);

test("a rollback that fails is not reported as rolled back", async () => {
  const { world, author } = open(web);
  await wait(world, [await replaceWorker(author, specOf({ ...web, priority: 1 }))])(30);
  world.outcomes.set("web/3", "failed");
  const after = wait(world, [await rollBackWorker(author, "web")]);
  expect(await after(10)).toMatch(/^the rollback of web has failed and was undone: generation 3/);
});

test.each(["always", "never"] as const)(
  "scaling up fails if a new instance fails soon (policy %s)",
  async (policy) => {
    const { world, author } = open({ ...web, restart: { policy } });
    const after = wait(world, [await scaleWorker(author, "web", 3)]);
    expect(await after(3)).toBe("pending");
    world.outcomes.set("web/1/2", "failed");
    expect(await after(3)).toMatch(/^web has failed/);
    expect(await wait(world, [await scaleWorker(author, "web", 2)])(10)).toBe("ok");
  },
);

test("the failure of an earlier generation does not count against a restart", async () => {
  const { world, author } = open({ ...web, restart: { policy: "never" } });
  world.outcomes.set("web/1", "failed");
  world.settle();
  expect(await wait(world, [await restartWorker(author, "web")])(10)).toBe("ok");
});

test("an unchanged worker reports its present outcome", async () => {
  const { world, author } = open(job);
  const unchanged = async () => wait(world, [await replaceWorker(author, specOf(job))])(1);
  expect(await unchanged()).toBe("ok");
  world.outcomes.set("job/2", "crashed");
  await restartWorker(author, "job");
  world.settle();
  expect(await unchanged()).toMatch(/^job has failed/);
});

test("rolling a job back to a generation that has succeeded succeeds", async () => {
  const { world, author } = open(job);
  world.outcomes.set("job/2", "crashed");
  world.worker({ ...job, priority: 1 });
  world.settle();
  expect(await wait(world, [await rollBackWorker(author, "job")])(2)).toBe("ok");
  expect(world.view("job")?.status).toBe("done");
});

test.each([
  ["changed the worker to generation 3", (world: PlanWorld) => restartWorker(world.author, "web")],
  ["stopped the worker", (world: PlanWorld) => stopWorker(world.author, "web", true)],
  ["scaled the worker to 0", (world: PlanWorld) => scaleWorker(world.author, "web", 0)],
  ["the worker was deleted", (world: PlanWorld) => deleteWorker(world.author, "web")],
])("an update is superseded: %s", async (reason, interfere) => {
  const { world, author } = open(web);
  const after = wait(world, [await restartWorker(author, "web")]);
  await after(1);
  await interfere(world);
  expect(await after(20)).toMatch(new RegExp(`^the change to web was superseded: .*${reason}`));
});

test("scaling supersedes scaling, but not an update", async () => {
  const { world, author } = open(web);
  const update = await restartWorker(author, "web");
  const scaling = await scaleWorker(author, "web", 5);
  await scaleWorker(author, "web", 1);
  expect(await wait(world, [scaling])(1)).toContain("anna scaled the worker to 1");
  expect(await wait(world, [update])(10)).toBe("ok");
});

test.each(["stop", "delete"])("a %s is awaited until the last process is gone", async (verb) => {
  const { world, author } = open(web);
  world.idle.add("a");
  const after = wait(world, [
    verb === "stop"
      ? await stopWorker(author, "web", true)
      : { deleted: await deleteWorker(author, "web") },
  ]);
  expect(await after(3)).toBe("pending");
  world.idle.clear();
  expect(await after(2)).toBe("ok");
});

test("every worker that a failed job blocks is reported, and the others are awaited", async () => {
  const { world, author } = open();
  world.outcomes.set("job/1", "crashed");
  const specs = [
    { ...web, dependsOn: ["job"] },
    { ...tick, dependsOn: ["web"] },
    job,
    { name: "free" },
  ];
  const changes = await Promise.all(specs.map((spec) => createWorker(author, specOf(spec))));
  const outcome = await wait(world, changes)(10);
  expect(outcome.split("\n").filter((line) => !line.startsWith(" "))).toEqual([
    "web is blocked: it depends on job, which has failed",
    "tick is blocked: it depends, through web, on job, which has failed",
    "job has failed",
  ]);
  expect(world.view("free")?.deployment?.state).toBe("succeeded");
});

test("an interrupted wait does not report success", async () => {
  const { world, author } = open(job);
  const after = wait(world, [await restartWorker(author, "job")]);
  const onSignal = process.listeners("SIGTERM").at(-1);
  await after(1);
  onSignal?.("SIGTERM");
  expect(await after(1)).toBe("stopped waiting; the change continues");
});

test("a schedule succeeds without waiting for a run", async () => {
  const { world, author } = open();
  expect(await wait(world, [await createWorker(author, specOf(tick))])(1)).toBe("ok");
});

test("fails at once if the store refuses to show the outcome", async () => {
  const { world, author } = open(web);
  const change = await stopWorker(author, "web", true);
  world.store.users = new Set();
  expect(await wait(world, [change])(2)).toMatch(
    /^The change was stored, but its outcome cannot be read/,
  );
});

test("a service is awaited until its agent has opened the stable address", async () => {
  const { world, author } = open();
  const created = await createWorker(author, specOf({ ...web, expose: { port: 80 } }));
  expect(await wait(world, [created])(70)).toMatch(/\n {2}Agent a has not opened 127.0.0.1:80 yet/);
  const after = wait(world, [created]);
  expect(await after(10)).toBe("pending");
  const addresses = [{ address: "127.0.0.1:80" }];
  world.put(keys.listener("web", "a"), { machine: "a", addresses, revision: 0, busy: [] });
  expect(await after(10)).toBe("ok");
});

test("an instance that its agent cannot start is shown with the reason", async () => {
  const { world, author } = open();
  const change = await createWorker(author, specOf({ name: "web" }));
  world.settle();
  const idle = { ready: false, restarts: 0, cpuUsed: 0, memoryBytes: 0 };
  const blocked = { phase: "starting", isBlocked: true, message: "its data is missing" };
  const slot = { worker: "web", slot: "0", generation: 1 };
  world.put(keys.state("a", "web", "0"), { ...slot, ...idle, ...blocked });
  const clock = world.store.clock as SteppedClock;
  const lines: string[] = [];
  const options = { print: (line: string) => void lines.push(line), clock, timeoutMs: 1_000 };
  const waiting = waitForChanges(world.store.client(), [change], options).catch(() => {});
  await clock.advance(2_000);
  await waiting;
  expect(lines).toContain("  web/0 starting on a: its data is missing");
});
