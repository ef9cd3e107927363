import { expect, test } from "vitest";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, type TestSpec } from "../testing/plan-world.ts";

const startFirst = { name: "web", update: { order: "start-first" as const } };
const stopFirst = { name: "web", update: { order: "stop-first" as const } };

function running(...specs: (typeof startFirst | typeof stopFirst)[]) {
  const world = new PlanWorld();
  world.agent("a");
  for (const spec of specs) {
    world.worker(spec);
    world.run();
  }
  return world;
}

test("a start waits for the instance that is stopping in another slot", () => {
  const world = running(startFirst, startFirst, stopFirst);
  expect(world.placed).toEqual(["web/1@a:3"]);
  world.idle.add("a");
  for (const stopped of [true, false]) {
    world.change("web", (record) => ({ ...record, stopped }));
    world.run();
  }
  expect(world.placed).toEqual(["web/1@a:3"]);
  world.idle.clear();
  world.run();
  expect(world.placed).toEqual(["web/0@a:3"]);
});

test("an update waits for the surplus instance of the one that it supersedes", () => {
  const world = running(startFirst);
  world.worker(startFirst);
  world.settle();
  world.idle.add("a");
  world.worker(stopFirst);
  world.settle();
  expect(world.placed).toEqual(["web/0@a:1", "web/1@a:2"]);
  world.idle.clear();
  world.run();
  expect(world.placed).toEqual(["web/0@a:3"]);
});

test("a rollback to start-first replaces a failed stop-first instance in its slot", () => {
  const world = running(startFirst);
  world.outcomes.set("web/2", "restarting");
  world.worker(stopFirst);
  while ([world.step(), world.runAgents()].includes(true)) expect(world.placed).toHaveLength(1);
  expect(world.placed).toEqual(["web/0@a:3"]);
});

test("an update that asks for start-first overlaps with a stop-first instance", () => {
  const world = running(stopFirst);
  world.worker(startFirst);
  world.settle();
  expect(world.placed).toEqual(["web/0@a:1", "web/1@a:2"]);
});

const artifact = { url: "https://code.test/web.tgz", sha256: "0".repeat(64) };
const kept = { ...stopFirst, artifact, keep: ["data"] };
const site = { ...kept, site: {}, expose: { port: 8080 } };

/** Reports that the only instance has exited for the first time, and returns the resulting generation. */
function exitOnce(world: PlanWorld) {
  const key = keys.state("a", "web", "0");
  const exit = { phase: "backoff", exitCode: 1, backoffCause: "exited with code 1" };
  world.put(key, { ...world.json<object>(key), ...exit });
  world.step();
  return world.record("web")?.generation;
}

function updating(spec: TestSpec) {
  const world = new PlanWorld();
  world.agent("a");
  world.worker(spec);
  world.run();
  world.outcomes.set("web/2", "starting");
  world.worker({ ...spec, priority: 1 });
  world.settle();
  return world;
}

test("a release for which clients are waiting is rolled back at its first exit", () => {
  const world = updating(site);
  expect(exitOnce(world)).toBe(3);
  expect(world.view("web")?.deployment?.message).toMatch(/web\/0 on agent a: exited with code 1;/);
});

test.each<[string, TestSpec]>([
  ["has no stable address", kept],
  ["keeps no data", { ...site, keep: [] }],
  ["has a second instance", { ...site, count: 2 }],
  ["is not rolled back", { ...site, update: { order: "stop-first", rollBack: false } }],
])("a release that %s is restarted after its first exit", (_, spec) => {
  const world = updating(spec);
  expect(exitOnce(world)).toBe(2);
  expect(world.view("web")?.deployment?.state).toBe("rolling");
});
