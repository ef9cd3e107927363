import { expect, test } from "vitest";
import { PlanWorld } from "../testing/plan-world.ts";

test.each([
  [{ cpu: 0.1 }, [2, 3, 3]],
  [{ memoryBytes: 2 ** 26 }, [2, 3, 3]],
  [{ cpu: 2 }, [2, 2, 4]],
  [{ cpu: 4 }, [1, 1, 6]],
])(
  "spreads services without reservations by the capacity that %j leaves free",
  (resources, counts) => {
    const world = new PlanWorld();
    const agents = ["a", "b", "c"];
    for (const name of agents) world.agent(name);
    world.worker({ name: "first", count: 2, resources });
    world.settle();
    for (let number = 0; number < 6; number++) world.worker({ name: `small${number}` });
    world.settle();
    const on = (name: string) => world.orders.filter(({ agent }) => agent === name).length;
    expect(agents.map(on).sort()).toEqual(counts);
  },
);

test("places a large instance where it leaves the most free capacity", () => {
  const world = new PlanWorld();
  world.agent("a", { cpus: 2 });
  world.agent("b", { cpus: 32 });
  world.worker({ name: "large", resources: { cpu: 2 } });
  world.settle();
  expect(world.placed).toEqual(["large/0@b:1"]);
});
