import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import {
  createWorker,
  deleteWorker,
  restartWorker,
  scaleWorker,
  stopWorker,
} from "../../shared/changes/worker-changes.ts";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, type ScriptedOutcome, specOf, type TestSpec } from "../testing/plan-world.ts";

const never = { name: "once", restart: { policy: "never" } } as const;
const hourMs = 3_600_000;

function open(spec: TestSpec, fate: ScriptedOutcome = "ready") {
  const world = new PlanWorld();
  world.agent("a");
  world.outcomes.set("once", fate);
  world.worker(spec);
  world.run(2);
  return world;
}

const starts = (world: PlanWorld) =>
  world.events.filter((event) => /is placed on|is updating to generation/.test(event)).length;

const endings = [
  ["never", "failed", "failed"],
  ["never", "exited", "done"],
  ["on-failure", "exited", "done"],
] as const;

test.each(endings)(
  "policy %s keeps a service down that has %s, even if its agent is lost",
  (policy, fate, status) => {
    const world = open({ name: "once", restart: { policy } }, fate);
    world.agent("b");
    world.run(2, hourMs);
    expect(world.view("once")?.status).toBe(status);
    world.loseAgent("a");
    world.run(2, hourMs);
    expect(starts(world)).toBe(1);
    expect(world.view("once")).toMatchObject({ status, instances: [{ id: "once/0", agent: "a" }] });
    expect(world.explain("once")).toMatch(/stays down.*`portal worker restart once`/);
    expect(world.events.filter((event) => /^once\/0 .* stays down/.test(event))).toHaveLength(1);
  },
);

test.each(endings)(
  "with policy %s, draining does not move a service that has %s",
  (policy, fate) => {
    const world = open({ name: "once", restart: { policy } }, fate);
    world.agent("b");
    world.put(keys.drain("a"), { since: 0, by: "test" });
    world.run(2, hourMs);
    expect(world.placed).toEqual([]);
    expect(starts(world)).toBe(1);
  },
);

test.each(["stop-first", "start-first"] as const)(
  "a restart starts it again without delay (%s)",
  async (order) => {
    const world = open({ ...never, update: { order } }, "failed");
    world.outcomes.clear();
    await restartWorker(world.author, "once");
    world.settle();
    expect(world.placed).toEqual(["once/0@a:2"]);
    expect(world.json(keys.setback("once", "0"))).toBeUndefined();
  },
);

test("stopping and starting the worker starts it again", async () => {
  const world = open(never, "failed");
  world.outcomes.clear();
  await stopWorker(world.author, "once", true);
  world.settle();
  await stopWorker(world.author, "once", false);
  world.settle();
  expect(world.view("once")?.status).toBe("running");
});

test("a worker that is created again does not inherit the exit", async () => {
  const world = open(never, "failed");
  world.loseAgent("a");
  world.agent("b");
  world.settle();
  world.outcomes.clear();
  await deleteWorker(world.author, "once");
  await createWorker(world.author, specOf(never));
  world.settle();
  expect(world.view("once")?.status).toBe("running");
});

test("the other instances still scale and leave a drained agent", async () => {
  const world = open({ ...never, count: 2 });
  world.outcomes.set("once/1/0", "failed");
  await scaleWorker(world.author, "once", 3);
  world.agent("b");
  world.put(keys.drain("a"), { since: 0, by: "test" });
  world.run();
  expect(world.placed).toEqual(["once/1@b:1", "once/2@b:1"]);
  expect(world.view("once")).toMatchObject({ status: "degraded", ready: 2, wanted: 3 });
});

test.each(["stop-first", "start-first"] as const)(
  "an instance that fails halts the update (%s)",
  (order) => {
    const spec = { ...never, count: 3, update: { order, rollBack: false } };
    const world = open(spec);
    world.outcomes.set("once/2", "failed");
    world.worker(spec);
    world.run(4, hourMs);
    expect(starts(world)).toBe(4);
    expect(world.view("once")).toMatchObject({
      ready: order === "start-first" ? 3 : 2,
      deployment: { state: "failed" },
    });
  },
);

test("a failed update is rolled back only to a generation that was still running", () => {
  for (const [fate, generation] of [
    ["ready", 3],
    ["exited", 2],
    ["failed", 2],
  ] as const) {
    const world = open(never);
    world.outcomes.set("once/1", fate).set("once/2", "failed");
    world.settle();
    world.worker(never);
    world.run(2);
    expect(world.placed, fate).toEqual([`once/0@a:${generation}`]);
  }
});

test("reschedules an instance that its machine lacked the resources to start", () => {
  const world = open(never, "starting");
  world.agent("b");
  const key = keys.state("a", "once", "0");
  world.put(key, { ...world.json<object>(key), phase: "failed", lacksResources: true });
  world.step();
  world.run(2);
  expect(world.placed).toEqual(["once/0@b:1"]);
});

test("no slot starts again after its exit, whatever happens to the agents", () => {
  const agent = fc.constantFrom("a", "b", "c");
  const step = fc.oneof(
    fc.record({ kind: fc.constantFrom("join", "lose", "drain", "evict"), agent }),
    fc.record({ kind: fc.constantFrom("failed", "exited"), slot: fc.constantFrom("0", "1", "2") }),
  );
  fc.assert(
    fc.property(fc.array(step, { minLength: 4, maxLength: 12 }), (steps) => {
      const world = open({ ...never, count: 3, resources: { cpu: 1 } });
      // The create revision of the order that each slot had when it exited.
      const exited = new Map<string, number>();
      const orders = () => world.orders.filter(({ order }) => order.worker === "once");
      for (const one of steps) {
        if ("slot" in one) {
          const found = orders().find(({ order }) => order.slot === one.slot);
          if (!found || exited.has(one.slot)) continue;
          world.outcomes.set(`once/1/${one.slot}`, one.kind);
          exited.set(one.slot, found.createRevision);
        } else if (one.kind === "join") world.agent(one.agent);
        else if (one.kind === "lose") world.loseAgent(one.agent);
        else if (one.kind === "drain") world.put(keys.drain(one.agent), { since: 0, by: "test" });
        else world.worker({ name: `big-${one.agent}`, priority: 1, resources: { cpu: 3 } });
        world.run(1, 60_000);
        for (const { order, createRevision } of orders()) {
          expect(createRevision).toBe(exited.get(order.slot) ?? createRevision);
        }
      }
    }),
    { numRuns: scaled(40) },
  );
});
