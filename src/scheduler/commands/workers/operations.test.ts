import { describe, expect, test } from "vitest";
import { PlanWorld, type TestSpec } from "../../planner/testing/plan-world.ts";
import { stopWorker } from "../../shared/changes/worker-changes.ts";
import { restartInstance } from "./restart-instance.ts";
import { runSchedule } from "./run-schedule.ts";

const noon = Date.UTC(2026, 0, 1, 12) / 1_000;
const web = { name: "web", count: 2 };
const tick = { name: "tick", kind: "job", schedule: { cron: "0 * * * *" } } as const;

function open(spec: TestSpec, outcome?: "done" | "crashed" | "exited" | "failed"): PlanWorld {
  const world = new PlanWorld();
  world.agent("a");
  if (outcome) world.outcomes.set(spec.name, outcome);
  world.worker(spec);
  world.settle();
  return world;
}

describe("restarting one instance", () => {
  test("changes only its order, and succeeds when a new process is ready", async () => {
    const world = open(web);
    const goal = await restartInstance(world.author, "web", "1");
    world.settle();
    expect(world.orders.map(({ order }) => order.restarts)).toEqual([0, 1]);
    expect(world.record("web")?.generation).toBe(1);
    expect(goal(world.cluster)?.text).toBe("web/1 has not restarted yet");
    const report = (state: object) => {
      const key = "scheduler/states/a/web/1";
      world.put(key, { ...world.json<object>(key), ...state });
      world.plan();
      return goal(world.cluster);
    };
    expect(report({ pid: 2, phase: "starting", ready: false })?.text).toBe("web/1 is starting");
    expect(() => report({ phase: "backoff", message: "exited with code 3" })).toThrow("code 3");
    expect(report({ phase: "running", ready: true })).toBeUndefined();
  });

  test.each([
    ["exited", "on-failure"],
    ["failed", "never"],
    ["failed", "always"],
  ] as const)("starts a service that has %s with the policy %s", async (outcome, policy) => {
    const world = open({ ...web, restart: { policy } }, outcome);
    world.outcomes.set("web/1/1", "ready");
    world.idle.add("a");
    const goal = await restartInstance(world.author, "web", "1");
    world.settle();
    world.idle.clear();
    world.settle();
    expect(goal(world.cluster)).toBeUndefined();
    expect(world.view("web")?.instances.map(({ ready }) => ready)).toEqual([false, true]);
  });

  test("runs one slot of a finished job again, and reports its new result", async () => {
    const world = open({ ...web, kind: "job" }, "crashed");
    const failing = await restartInstance(world.author, "web", "0");
    world.settle();
    expect(() => failing(world.cluster)).toThrow("web/0 has failed");
    world.outcomes.set("web", "done");
    const goal = await restartInstance(world.author, "web", "0");
    world.settle();
    expect(goal(world.cluster)).toBeUndefined();
    const states = world.view("web")?.runs?.map(({ slot, state }) => `${slot} ${state}`);
    expect(states?.sort()).toEqual(["0 succeeded", "1 failed"]);
  });

  test("is refused if nothing would be restarted", async () => {
    const world = open(web);
    const restart = (slot: string, name = "web") => restartInstance(world.author, name, slot);
    await expect(restart("0", "other")).rejects.toThrow('no worker "other"');
    await expect(restart("2")).rejects.toThrow("There is no instance web/2");
    await expect(restart("")).rejects.toThrow("There is no instance web/");
    world.loseAgent("a");
    await expect(restart("0")).rejects.toThrow('its agent "a" is offline');
    world.settle();
    await expect(restart("0")).rejects.toThrow("has not been placed");
    await stopWorker(world.author, "web", true);
    await expect(restart("0")).rejects.toThrow("the worker is stopped");
  });
});

describe("running a schedule now", () => {
  test("starts each requested run once, and keeps the regular runs", async () => {
    const world = open({ ...tick, count: 2 }, "done");
    for (const second of [noon, noon + 1]) {
      const { view, goal } = await runSchedule(world.author, "tick");
      expect(view.slot).toBe(`at-${second}`);
      world.plan();
      expect(goal(world.cluster)?.text).toContain("is waiting to start");
      world.settle();
      expect(goal(world.cluster)).toBeUndefined();
    }
    world.run(1, 3_600_000);
    expect(world.view("tick")?.runs).toHaveLength(6);
  });

  test("works before the planner has seen the worker", async () => {
    const world = new PlanWorld();
    world.agent("a");
    world.worker(tick);
    await runSchedule(world.author, "tick");
    world.settle();
    expect(world.placed).toEqual([`tick/at-${noon}@a:1`]);
  });

  test.each([
    ["skip", [0]],
    ["allow", [0, 1]],
    ["replace", [1]],
  ] as const)("follows the overlap policy %s", async (overlap, seconds) => {
    const world = open({ ...tick, schedule: { ...tick.schedule, overlap } });
    const first = await runSchedule(world.author, "tick");
    world.settle();
    const second = runSchedule(world.author, "tick");
    await (overlap === "skip" ? expect(second).rejects.toThrow("is still active") : second);
    world.settle();
    expect(world.placed).toEqual(seconds.map((at) => `tick/at-${noon + at}@a:1`));
    if (overlap === "replace") expect(() => first.goal(world.cluster)).toThrow("has replaced it");
  });

  test("is refused for a stopped worker and for one without a schedule", async () => {
    await expect(runSchedule(open(web).author, "web")).rejects.toThrow("it has no schedule");
    const { author } = open(tick);
    await stopWorker(author, "tick", true);
    await expect(runSchedule(author, "tick")).rejects.toThrow("the worker is stopped");
  });
});
