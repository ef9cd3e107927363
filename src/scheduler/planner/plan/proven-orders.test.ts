import { expect, test } from "vitest";
import { PlanWorld } from "../testing/plan-world.ts";

const web = { name: "web", site: { domains: ["shop.example"] } };

test("marks the orders of a deployed generation and of its rollback, but not those of a new one", () => {
  const world = new PlanWorld();
  const marks = () => world.orders.map(({ order }) => [order.generation, order.provenGeneration]);
  world.agent("a");
  world.worker(web);
  world.settle();
  expect(marks()).toEqual([[1, undefined]]);
  world.run();
  expect(marks()).toEqual([[1, 1]]);
  world.agent("b");
  world.loseAgent("a");
  world.outcomes.set("web", "starting");
  world.settle();
  expect(marks()).toEqual([[1, 1]]);
  world.worker({ ...web, priority: 1 });
  world.run();
  expect(marks()).toEqual([[2, 1]]);
  world.run(1, 300_000);
  expect(marks()).toEqual([[3, 3]]);
});
