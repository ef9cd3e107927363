import { expect, test } from "vitest";
import { applyWorkers, inStopOrder } from "../../shared/changes/apply-workers.ts";
import { deleteWorker, scaleWorker, stopWorker } from "../../shared/changes/worker-changes.ts";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, specOf, type TestSpec } from "../testing/plan-world.ts";

const chain = [
  { name: "db" },
  { name: "api", dependsOn: ["db"] },
  { name: "web", dependsOn: ["api"] },
];

function open(specs: readonly TestSpec[] = chain) {
  const world = new PlanWorld();
  world.agent("a");
  for (const spec of specs) world.worker(spec);
  world.run();
  return world;
}

/** Runs the cluster, and returns the workers that were ordered to stop in each plan. */
function stopWaves(world: PlanWorld): string[] {
  const waves: string[] = [];
  for (let round = 0; round < 30; round++) {
    world.step();
    const stopping = world.orders.filter(({ order }) => order.stop);
    if (stopping.length > 0) waves.push(stopping.map(({ order }) => order.worker).join("+"));
    world.runAgents();
    world.pass(3_000);
  }
  return waves;
}

test.each([
  ["stopped", (world: PlanWorld, name: string) => stopWorker(world.author, name, true)],
  ["deleted", (world: PlanWorld, name: string) => deleteWorker(world.author, name)],
  ["scaled to 0", (world: PlanWorld, name: string) => scaleWorker(world.author, name, 0)],
])("workers that are %s together stop before their dependencies", async (_, act) => {
  const world = open();
  for (const { name } of chain) await act(world, name);
  expect(world.explain("db")).toContain(
    "db/0 keeps running until api, which depends on it, has stopped",
  );
  expect(stopWaves(world)).toEqual(["web", "api", "db"]);
});

test("a dependency waits for an indirect dependent, but not for one that keeps running", async () => {
  const world = open();
  for (const name of ["db", "web"]) await stopWorker(world.author, name, true);
  expect(stopWaves(world)).toEqual(["web", "db"]);
});

test.each(["stop-first", "start-first"] as const)(
  "a drain moves dependents first (%s)",
  (order) => {
    const world = open(chain.map((spec) => ({ ...spec, update: { order } })));
    world.agent("b");
    world.put(keys.drain("a"), { since: 0, by: "anna" });
    expect(stopWaves(world)).toEqual(["web", "api", "db"]);
    expect(world.orders.map(({ agent }) => agent)).toEqual(["b", "b", "b"]);
  },
);

test("the workers of a cycle stop together", async () => {
  const world = open();
  world.change("db", (record) => ({ ...record, spec: { ...record.spec, dependsOn: ["api"] } }));
  for (const { name } of chain) await stopWorker(world.author, name, true);
  expect(stopWaves(world)).toEqual(["web", "api+db"]);
});

test("a command for several workers changes dependents first, and checks all names before", async () => {
  const { store } = open().author;
  expect(await inStopOrder(store, ["db", "web", "db", "api"])).toEqual(["web", "api", "db"]);
  await expect(inStopOrder(store, ["db", "wbe"])).rejects.toThrow('no worker "wbe"');
});

test("a file that scales workers to 0 stops them in order, even if the planner sees each write", async () => {
  const world = open();
  const { author } = world;
  const commit: typeof author.store.commit = async (...transaction) => {
    const result = await author.store.commit(...transaction);
    world.step();
    return result;
  };
  const workers = chain.map((spec) => ({ spec: specOf({ ...spec, count: 0 }) }));
  await applyWorkers({ ...author, store: { ...author.store, commit } }, workers);
  expect(stopWaves(world)).toEqual(["web", "api", "db"]);
});
