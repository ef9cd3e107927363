import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { finishOrder } from "../../agent/assignment/finish-order.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { restartWorker, scaleWorker, stopWorker } from "../../shared/changes/worker-changes.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { PlanWorld, type TestSpec } from "../testing/plan-world.ts";

/** Returns a world in which the first code serves, and the release command of the second runs. */
async function open(spec: Partial<TestSpec> = {}) {
  const world = new PlanWorld();
  world.agent("a");
  const deploy = (digit: string, more: Partial<TestSpec> = {}) => {
    const artifact = { sha256: digit.repeat(64), url: "https://example.com/app.tgz" };
    world.worker({ name: "web", artifact, releaseCommand: "migrate", ...spec, ...more });
    world.run();
  };
  const finish = async (succeeded: boolean) => {
    const found = world.orders.find(({ order }) => order.slot === "release");
    if (!found) throw new Error("no release command runs");
    const outcome = { succeeded, startedAt: 1, endedAt: 2, message: "ended" };
    const { clock, author } = world;
    const dependencies = { store: author.store, clock, log: silentLogger, isNeeded: () => true };
    await finishOrder({ ...found, outcome }, dependencies);
    world.run();
  };
  deploy("1");
  await finish(true);
  deploy("2");
  return { world, deploy, finish };
}

test("the old code serves until the command succeeds, beyond the deadline and on a full machine", async () => {
  const { world, finish } = await open({
    placement: { apartFrom: ["web"] },
    resources: { cpu: 4 },
  });
  world.run(2, 3_600_000);
  expect(world.placed).toEqual(["web/0@a:1", "web/release@a:2"]);
  await finish(true);
  expect(world.placed).toEqual(["web/0@a:2"]);
});

test("a restart, rollback or scale does not repeat the command", async () => {
  const { world, finish } = await open();
  await finish(true);
  await restartWorker(world.author, "web");
  world.run();
  await rollBackWorker(world.author, "web", 1);
  await scaleWorker(world.author, "web", 2);
  world.run();
  expect(world.placed).toEqual(["web/0@a:4", "web/1@a:4"]);
});

test("a failure keeps the old instances, and a rollback to the failed code runs the command", async () => {
  const { world, finish } = await open();
  await finish(false);
  expect(world.placed).toEqual(["web/0@a:1"]);
  expect(world.explain("web")).toContain("the release command failed on agent a");
  await rollBackWorker(world.author, "web", 2);
  world.run();
  expect(world.placed).toEqual(["web/0@a:1", "web/release@a:4"]);
});

test("without a rollback, the old code still replaces lost instances after a failure", async () => {
  const { world, finish } = await open({ update: { rollBack: false } });
  await finish(false);
  world.agent("b");
  world.loseAgent("a");
  world.run();
  expect(world.placed).toEqual(["web/0@b:1"]);
});

test("a newer deploy waits for the running command, and a stop ends it", async () => {
  const { world, deploy, finish } = await open();
  deploy("3");
  expect(world.placed).toEqual(["web/0@a:1", "web/release@a:2"]);
  await finish(true);
  expect(world.placed).toEqual(["web/0@a:1", "web/release@a:3"]);
  await stopWorker(world.author, "web", true);
  world.run();
  expect(world.placed).toEqual([]);
});

test("a command that no agent can take fails the deploy at its deadline", async () => {
  const { world, deploy, finish } = await open();
  await finish(true);
  deploy("3", { placement: { labels: { zone: "none" } } });
  world.run(2, 3_600_000);
  expect(world.explain("web")).toMatch(/rolled back.*release command cannot be placed/);
});

test("a build does not use up the deadline", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.idle.add("a");
  world.worker({ name: "web" });
  world.settle();
  const state = { worker: "web", slot: "0", generation: 1, phase: "starting", ready: false };
  world.put(keys.state("a", "web", "0"), { ...state, isBuilding: true });
  world.run(2, 3_600_000);
  world.put(keys.state("a", "web", "0"), state);
  world.run();
  expect(world.view("web")?.deployment?.state).toBe("rolling");
  world.run(1, 3_600_000);
  expect(world.view("web")?.deployment?.state).toBe("failed");
});

test("a failed command sends one alert", async () => {
  const { world, finish } = await open();
  world.alertsSince = 0;
  await finish(false);
  expect((await world.author.store.read([prefixes.alerts])).entries).toHaveLength(1);
});
