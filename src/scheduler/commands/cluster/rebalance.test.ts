import { expect, test } from "vitest";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { PlanWorld, type TestSpec } from "../../planner/testing/plan-world.ts";
import { waitForGoal } from "../view/wait-for-goal.ts";
import { drainAgent, endDrain } from "./drain-agent.ts";
import { rebalance } from "./rebalance.ts";

/** Places the workers on agent "a", and then adds the empty agent "b". */
function open(...specs: TestSpec[]): PlanWorld {
  const world = new PlanWorld(new SteppedClock());
  world.agent("a");
  for (const spec of specs) world.worker(spec);
  world.run(2);
  world.agent("b");
  return world;
}

const on = (world: PlanWorld, agent: string) =>
  world.orders.filter((one) => one.agent === agent).map(({ order }) => order.worker);

test.each([
  ["stop-first", 3],
  ["start-first", 4],
] as const)("rebalances gradually with %s, and only once", async (order, minReady) => {
  const world = open({ name: "web", count: 4, update: { order } });
  const preview = await rebalance(world.author, { dryRun: true });
  world.run(2);
  expect(on(world, "b")).toEqual([]);
  const { view, goal } = await rebalance(world.author, {});
  expect(view).toEqual(preview.view);
  expect(view.moves).toHaveLength(2);
  world.plan();
  for (let round = 0; goal(world.cluster); round++) {
    expect(round).toBeLessThan(50);
    world.step();
    world.runAgents();
    world.pass(1_000);
    expect(world.view("web")?.ready).toBeGreaterThanOrEqual(minReady);
  }
  expect([on(world, "a").length, on(world, "b").length]).toEqual([2, 2]);
  expect(world.record("web")?.generation).toBe(1);
  expect((await rebalance(world.author, {})).view).toEqual({ moves: [], skipped: [] });
});

test("evens out single instances, and leaves jobs, packed and unready services alone", async () => {
  const singles = ["s1", "s2", "s3", "s4", "s5"].map((name) => ({ name }));
  const packed = { name: "packed", placement: { strategy: "pack" } } as const;
  const world = open({ name: "job", kind: "job" }, packed, { name: "sick" }, ...singles);
  world.outcomes.set("sick", "starting");
  world.settle();
  expect((await rebalance(world.author, {})).view.skipped).toEqual(["sick"]);
  world.run();
  expect(on(world, "a")).toEqual(["job", "packed", "s5", "sick"]);
  await expect(rebalance(world.author, { worker: "job" })).rejects.toThrow("only started services");
  await expect(rebalance(world.author, { worker: "none" })).rejects.toThrow("no worker");
});

test.each(["stop-first", "start-first"] as const)(
  "keeps an instance whose target has disappeared (%s)",
  async (order) => {
    const world = open({ name: "web", count: 2, update: { order } });
    const before = world.orders;
    const { goal } = await rebalance(world.author, {});
    world.loseAgent("b");
    world.run(2);
    expect(world.orders).toEqual(before);
    expect(() => goal(world.cluster)).toThrow("web/1 was not moved");
  },
);

test("a drain is complete when its jobs have finished and its services are ready", async () => {
  const world = open({ name: "web" }, { name: "job", kind: "job" });
  const { goal, ...counts } = await drainAgent(world.author, "a", "");
  expect(counts).toEqual({ services: 1, jobs: 1, hasOtherAgent: true });
  world.idle.add("b");
  world.settle();
  expect(goal(world.cluster)).toMatchObject({ text: "a still has 1 instance", isBusy: true });
  world.outcomes.set("job", "done");
  world.settle();
  expect(goal(world.cluster)?.text).toBe("web has 0 of 1 instances ready");
  world.idle.clear();
  world.settle();
  expect(goal(world.cluster)).toBeUndefined();
  expect(await endDrain(world.author, "a")).toBe(true);
  expect(await endDrain(world.author, "a")).toBe(false);
  await expect(endDrain(world.author, "c")).rejects.toThrow('no agent "c"');
  world.plan();
  expect(() => goal(world.cluster)).toThrow("was ended before it was complete");
});

test.each([
  ["is stuck", /a still has 1 instance\n {2}web\/0 cannot leave its drained agent/],
  ["is cut off", /outcome cannot be read/],
  ["is rejected", /outcome cannot be read: .*user name is empty/],
])("a wait that %s fails with the cause", async (fault, message) => {
  const world = open({ name: "web" });
  world.loseAgent("b");
  const { goal } = await drainAgent(world.author, "a", "");
  const clock = world.store.clock as SteppedClock;
  const client = world.store.client({ timeoutMs: 500 });
  if (fault === "is rejected") world.store.users = new Set();
  const options = { clock, timeoutMs: 500, signal: new AbortController().signal };
  const outcome = waitForGoal(client, goal, options).catch((error: Error) => error.message);
  await clock.advance(100);
  if (fault === "is cut off") client.cut();
  await clock.advance(2_000);
  expect(await outcome).toMatch(message);
});
