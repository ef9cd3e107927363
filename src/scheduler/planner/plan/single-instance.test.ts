import { expect, test } from "vitest";
import { PlanWorld } from "../testing/plan-world.ts";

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
