import { beforeEach, expect, test } from "vitest";
import { drainAgent } from "../../commands/cluster/drain-agent.ts";
import { rebalance } from "../../commands/cluster/rebalance.ts";
import { changeData } from "../../commands/data/change-data.ts";
import { keepSchema } from "../../shared/model/kept-data.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { PlanWorld } from "../testing/plan-world.ts";

let world: PlanWorld;
const setStopped = (stopped: boolean) => {
  world.change("web", (record) => ({ ...record, stopped }));
  world.run();
};

beforeEach(() => {
  world = new PlanWorld();
  world.agent("a");
  world.agent("b");
  world.worker({ name: "web", count: 2, keep: ["uploads"], resources: { cpu: 2 } });
  world.run();
});

test("a worker stays with its data without the setting, in a rebalance and in a drain", async () => {
  world.worker({ name: "web", count: 3 });
  world.worker({ name: "job", kind: "job", dataOf: "web" });
  world.run();
  expect((await rebalance(world.author, {})).view.moves).toEqual([]);
  await drainAgent(world.author, "a", "");
  world.run();
  expect(world.placed).toEqual(["job/0@a:1", "web/0@a:2", "web/1@a:2", "web/2@a:2"]);
  expect(world.explain("web")).toContain("its data is on agent a, which is drained");
});

test("a preempted worker waits for its machine", () => {
  world.agent("a", { labels: { disk: "fast" } });
  world.worker({
    name: "big",
    priority: 1,
    resources: { cpu: 4 },
    placement: { labels: { disk: "fast" } },
  });
  world.run();
  expect(world.placed).toEqual(["big/0@a:1"]);
  expect(world.explain("web")).toContain("which lacks free capacity");
});

test("a worker waits for a lost or reinstalled machine until the user moves it", async () => {
  world.loseAgent("a");
  world.run();
  expect(world.explain("web")).toContain("its data is on agent a, which is offline");
  const move = () => changeData(world.author, "web", { action: "move", agent: "b" });
  await expect(move()).rejects.toThrow("has not stopped");
  setStopped(true);
  world.agent("a", { identity: "new" });
  world.run();
  setStopped(false);
  expect(world.placed).toEqual([]);
  expect(world.explain("web")).toContain("another data directory");
  setStopped(true);
  await expect(changeData(world.author, "web", { action: "delete" })).rejects.toThrow(
    "reinstalled",
  );
  await move();
  setStopped(false);
  expect(world.placed).toEqual(["web/0@b:1", "web/1@b:1"]);
});

test("adding the setting pins a worker where it runs", () => {
  world.worker({ name: "api" });
  world.run();
  world.agent("c");
  world.worker({ name: "api", keep: ["data"], update: { order: "start-first" } });
  world.run();
  expect(world.placed[0]).toMatch(/^api\/\d@b:2/);
});

test("kept paths are inside the code", () => {
  expect(keepSchema.parse(["./uploads/", "a\\b", "a.db"])).toEqual(["uploads", "a/b", "a.db"]);
  const bad = ["", ".", "/srv", "../a", "a/../..", "C:\\a", "a+b"];
  expect(bad.filter((path) => keepSchema.safeParse([path]).success)).toEqual([]);
});

test("missing data causes one alert, and another if it goes missing again", () => {
  const world = new PlanWorld();
  world.alertsSince = 1;
  const alertsAfter = (problem: string | undefined) => {
    world.put(keys.data("shop"), { agent: "one", identity: "one", problem });
    for (const _ of [1, 2]) {
      world.wallMs += 1_000;
      world.settle();
    }
    return world.store.read([prefixes.alerts]).entries.length;
  };
  expect(["is missing", undefined, "is missing"].map(alertsAfter)).toEqual([1, 1, 2]);
});
