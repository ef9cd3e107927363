import { expect, test } from "vitest";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, type TestSpec } from "../testing/plan-world.ts";

const web: TestSpec = { name: "web", expose: { port: 80 }, update: { order: "start-first" } };

/** Loses the agent `a`, which has the only instance. The agent `b` is slow to start another. */
function afterLoss(...generations: TestSpec[]) {
  const world = new PlanWorld();
  world.agent("a");
  world.put(keys.access("a"), { user: "agent" });
  for (const spec of generations) {
    world.worker(spec);
    world.run();
  }
  world.agent("b");
  world.idle.add("b");
  world.loseAgent("a");
  world.run();
  return world;
}

test("a lost web process keeps its slot until its replacement is ready", () => {
  const world = afterLoss(web);
  expect(world.placed).toEqual(["web/0@a:1", "web/1@b:1"]);
  world.idle.clear();
  world.settle();
  expect(world.placed).toEqual(["web/1@b:1"]);
});

test("an agent that returns first keeps its instance, even in the higher slot", () => {
  const world = afterLoss(web, web);
  expect(world.placed).toEqual(["web/0@b:2", "web/1@a:2"]);
  world.agent("a");
  world.idle.clear();
  world.run();
  expect(world.placed).toEqual(["web/1@a:2"]);
});

test("a web process with `whenCutOff: stop` moves in its own slot", () => {
  expect(afterLoss({ ...web, whenCutOff: "stop" }).placed).toEqual(["web/0@b:1"]);
});

test.each<[string, (world: PlanWorld) => void]>([
  ["a stop", (world) => world.change("web", (record) => ({ ...record, stopped: true }))],
  ["a drain", (world) => world.put(keys.drain("a"), { since: 0, by: "anna" })],
])("%s does not wait for a lost web process", (_, act) => {
  const world = afterLoss(web);
  act(world);
  world.settle();
  expect(world.placed).not.toContain("web/0@a:1");
});
