// Checks that the work of a plan depends on what exists and fits, not on what workers ask for.

import { expect, test } from "vitest";
import { runSchedule } from "../../commands/workers/run-schedule.ts";
import { keys } from "../../shared/model/keys.ts";
import { agentFeatures, type WorkerSpecInput } from "../../shared/model/worker-spec.ts";
import { PlanWorld, type TestSpec } from "../testing/plan-world.ts";

const nowhere = { placement: { labels: { disk: "ssd" } } };
const everyMinute = { cron: "* * * * *", overlap: "allow" } as const;
const isolating = { features: [...agentFeatures, "isolation"] };

/** Stores a schedule with waiting runs, as an earlier release has accepted it. */
function storeBacklog(world: PlanWorld, spec: TestSpec, length: number): void {
  const now = world.wallMs / 1000;
  const runs = Array.from({ length }, (_, at) => now - 60 * (length - at));
  world.worker({ kind: "job", schedule: everyMinute, ...spec });
  world.put(keys.schedule(spec.name), { generation: 1, decidedUntil: now, runs });
}

/** Counts the lookups in all maps and sets. Planning cannot consider a slot or worker without one. */
function countLookups(work: () => unknown): number {
  let count = 0;
  const [{ get }, { has }, { has: hasKey }] = [Map.prototype, Set.prototype, Map.prototype];
  const counted = <Result>(method: (key: unknown) => Result) =>
    function (this: unknown, key: unknown) {
      count++;
      return method.call(this, key);
    };
  // A spy would record its calls in maps.
  Object.assign(Map.prototype, { get: counted(get), has: counted(hasKey) });
  Object.assign(Set.prototype, { has: counted(has) });
  try {
    work();
  } finally {
    Object.assign(Map.prototype, { get, has: hasKey });
    Object.assign(Set.prototype, { has });
  }
  return count;
}

test.each<[string, Partial<WorkerSpecInput>]>([
  ["service", {}],
  ["job", { kind: "job" }],
  ["schedule", { kind: "job", schedule: everyMinute }],
])("the cost of a %s that fits nowhere does not grow with its count", (_, fields) => {
  const [small = 0, large] = [200, 10_000].map((count) => {
    const world = new PlanWorld();
    world.agent("a");
    const spec = { name: "shop", count, ...nowhere, ...fields };
    if (fields.schedule) storeBacklog(world, spec, 100);
    else world.worker(spec);
    world.worker({ name: "blog" });
    world.settle();
    expect(world.placed).toEqual(["blog/0@a:1"]);
    expect(world.view("shop")?.instances).toHaveLength(100);
    return countLookups(() => [world.plan(), world.view("shop")]);
  });
  expect(large).toBeLessThanOrEqual(small);
});

test("a dense graph of dependencies is not walked again for each edge", () => {
  const world = new PlanWorld();
  const names = Array.from({ length: 60 }, (_, at) => `shop.${at}`);
  for (const [at, name] of names.entries()) world.worker({ name, dependsOn: names.slice(0, at) });
  world.settle();
  const edges = (60 * 59) / 2;
  expect(countLookups(() => world.plan())).toBeLessThan(20 * edges);
  world.worker({ name: "shop.0", dependsOn: ["shop.1"] });
  expect(world.explain("shop.1")).toContain("dependency cycle");
});

test("overlapping runs have at most 10,000 instances, whether they are due or requested", async () => {
  const world = new PlanWorld();
  world.agent("a");
  storeBacklog(world, { name: "shop", count: 5_000, ...nowhere }, 1);
  world.run(3, 60_000);
  expect(world.json(keys.schedule("shop"))).toMatchObject({ runs: { length: 2 } });
  await expect(runSchedule(world.author, "shop")).rejects.toThrow("Cannot run");
});

test("stored runs beyond the limit wait for their turn and are not lost", () => {
  const world = new PlanWorld();
  world.agent("a");
  storeBacklog(world, { name: "shop", count: 2, schedule: { cron: "@yearly" } }, 3);
  world.settle();
  expect(world.placed).toHaveLength(2);
  world.outcomes.set("shop", "done");
  world.settle();
  expect(world.view("shop")?.runs?.map(({ state }) => state)).toEqual(Array(6).fill("succeeded"));
});

test("an agent takes 250 instances of an isolated app, and still updates them", () => {
  const world = new PlanWorld();
  world.agent("a", isolating);
  world.idle.add("a").add("b");
  const update = { maxParallel: 1_000, healthyMs: 0 };
  world.worker({ name: "shop", isolated: true, count: 200, update });
  storeBacklog(world, { name: "shop.tick", isolated: true, count: 30 }, 10);
  world.worker({ name: "blog", isolated: true });
  world.settle();
  expect(world.placed).toHaveLength(251);
  expect(world.placed).toContain("blog/0@a:1");
  expect(world.explain("shop.tick")).toContain("has reached the limit of 250 instances per app");
  world.worker({ name: "shop", isolated: true, count: 200, update });
  world.settle();
  expect(world.placed.filter((one) => one.endsWith(":2"))).toHaveLength(200);
  world.agent("b", isolating);
  world.settle();
  expect(world.placed).toHaveLength(501);
});
