import { expect, test } from "vitest";
import { runSchedule } from "../../commands/workers/run-schedule.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { ScheduleRecord } from "../../shared/model/records.ts";
import type { WorkerSpecInput } from "../../shared/model/worker-spec.ts";
import { PlanWorld } from "../testing/plan-world.ts";

const noon = Date.UTC(2026, 0, 1, 12) / 1_000;

function world(schedule: Partial<WorkerSpecInput["schedule"]> = {}, count = 1): PlanWorld {
  const made = new PlanWorld();
  made.agent("a");
  made.worker({ name: "tick", count, schedule: { cron: "*/10 * * * *", ...schedule } });
  made.settle();
  return made;
}

function pass(made: PlanWorld, minutes: number): void {
  made.pass(minutes * 60_000);
  made.settle();
}

const runs = (made: PlanWorld) =>
  made.store
    .read(["scheduler/results/"])
    .entries.map(({ key }) => Number(/at-(\d+)/.exec(key)?.[1]) - noon);

test("starts each run once when it is due, even if a stale plan is committed", () => {
  const made = world();
  made.outcomes.set("tick", "done");
  expect(made.placed).toEqual([]); // Runs that were due before the worker existed are not started.
  expect(made.plan().replanAtMs).toBeLessThanOrEqual(made.nowMs + 10_000);
  pass(made, 9);
  expect(runs(made)).toEqual([]);
  pass(made, 1);
  expect(runs(made)).toEqual([600]);
  const stale = made.plan();
  pass(made, 10);
  for (const action of stale.actions) made.commitAction(action);
  made.settle();
  expect(runs(made)).toEqual([600, 1200]);
});

test("two concurrent planners start only one run", () => {
  const made = world();
  made.outcomes.set("tick", "starting");
  made.pass(600_000);
  const [one, other] = [made.plan(), made.plan()];
  expect(one.actions.map((action) => made.commitAction(action))).toEqual([true]);
  expect(other.actions.map((action) => made.commitAction(action))).toEqual([false]);
  made.settle();
  expect(made.placed).toEqual([`tick/at-${noon + 600}@a:1`]);
});

test.each([
  ["skip", [600], "is left out: the previous run is still active"],
  ["allow", [600, 1200], ""],
  ["replace", [1200], "replaces the previous run"],
] as const)("applies the overlap policy %s", (overlap, expected, event) => {
  const made = world({ overlap });
  pass(made, 10);
  pass(made, 10);
  expect(made.placed).toEqual(expected.map((at) => `tick/at-${noon + at}@a:1`));
  expect(made.events.join()).toContain(event);
});

test("makes up the latest missed run, unless it is too late", () => {
  const made = world({ makeUpMs: 300_000 });
  made.outcomes.set("tick", "done");
  pass(made, 34);
  expect(runs(made)).toEqual([1800]);
  pass(made, 22);
  expect(runs(made)).toEqual([1800]);
  expect(made.events.join()).toContain("T12:50:00.000Z was missed, and it is too late");
  pass(made, 4);
  expect(runs(made)).toEqual([1800, 3600]);
});

test("supports time zones and several instances, and does not make up runs missed during a stop", () => {
  const berlin = world({ cron: "30 13 * * *", timeZone: "Europe/Berlin" }, 2);
  berlin.outcomes.set("tick", "starting");
  pass(berlin, 30);
  const run = `tick/at-${noon + 1800}`;
  expect(berlin.placed).toEqual([`${run}@a:1`, `${run}-1@a:1`]);
  const made = world();
  made.outcomes.set("tick", "done");
  made.change("tick", (record) => ({ ...record, stopped: true }));
  pass(made, 15);
  made.change("tick", (record) => ({ ...record, stopped: false }));
  made.settle();
  expect(runs(made)).toEqual([]);
  pass(made, 5);
  expect(runs(made)).toEqual([1200]);
});

test("recovers from a clock far in the future, and repeats no run when the clock goes back", () => {
  const made = world();
  made.outcomes.set("tick", "done");
  pass(made, 10);
  made.wallMs -= 300_000;
  made.settle();
  pass(made, 5);
  expect(runs(made)).toEqual([600]);
  made.wallMs += 365 * 86_400_000;
  made.settle();
  made.wallMs -= 365 * 86_400_000;
  made.settle();
  const kept = made.json<ScheduleRecord>(keys.schedule("tick"));
  expect(kept?.decidedUntil).toBe(noon + 600);
  pass(made, 10);
  expect(runs(made)).toContain(1200);
});

test("explains an invalid schedule", () => {
  expect(world({ cron: "61 * * * *" }).explain("tick")).toContain('"61 * * * *" is invalid');
  expect(world({ timeZone: "Mars/Base" }).explain("tick")).toContain("is invalid");
});

test.each([
  ["skip", `The last 3 runs were skipped, because tick/at-${noon + 600} is still active`],
  ["replace", "The last 3 runs were stopped unfinished"],
] as const)("reports a run that hangs with the policy %s, until one finishes", (overlap, text) => {
  const made = world({ overlap });
  made.run(2, 600_000);
  expect(made.view("tick")).toMatchObject({ status: "running", problems: [] });
  made.run(2, 600_000);
  expect(made.view("tick")).toMatchObject({
    status: "degraded",
    problems: [expect.stringContaining(text)],
  });
  expect(made.explain("tick")).toContain(text);
  made.outcomes.set("tick", "done");
  made.settle();
  expect(made.view("tick")).toMatchObject({ status: "scheduled", problems: [] });
});

test("reports runs that no planner has started, and later that they were missed", () => {
  const made = world({ makeUpMs: 60_000 });
  made.pass(25 * 60_000);
  expect(made.view("tick")?.problems.join()).toContain("T12:10:00.000Z has not been started");
  made.settle();
  expect(made.events.join()).toMatch(/from \S+T12:10\S+ until before \S+T12:20\S+ were missed/);
  expect(made.view("tick")?.problems.join()).toContain("The last run was missed");
  pass(made, 5);
  expect(made.view("tick")?.problems).toEqual([]);
});

test("shows a run that cannot be placed", () => {
  const made = world();
  made.put(keys.drain("a"), { since: 0, by: "anna" });
  pass(made, 10);
  expect(made.view("tick")).toMatchObject({ status: "degraded", runs: [{ state: "waiting" }] });
});

function alerts(made: PlanWorld): string[] {
  const { entries } = made.store.read([prefixes.alerts]);
  return entries.map(({ value }) => JSON.parse(Buffer.from(value).toString()).message);
}

test.each<[string, (made: PlanWorld) => void]>([
  ["has not started (it is blocked)", (made) => made.outcomes.set("tick", "blocked")],
  ["has not started (it is starting)", (made) => made.outcomes.set("tick", "starting")],
  ["is waiting to be placed on an agent", (made) => made.loseAgent("a")],
  ["is on agent a, which does not report its state", (made) => made.idle.add("a")],
])("reports that the run that blocks the others %s", async (text, prepare) => {
  const made = world();
  made.alertsSince = 0;
  prepare(made);
  made.run(3, 600_000);
  expect(alerts(made)).toEqual([expect.stringContaining(`the previous run ${text}`)]);
  expect(made.explain("tick")).toContain(`because tick/at-${noon + 600} ${text}`);
  expect(made.view("tick")).toMatchObject({ status: "degraded", runs: [{ state: "waiting" }] });
  await expect(runSchedule(made.author, "tick")).rejects.toThrow(text);
});

test.each([
  ["blocked", 2],
  ["ready", 1],
] as const)("after a change, a run that was %s has generation %i", (outcome, generation) => {
  const made = world();
  made.outcomes.set("tick/1", outcome);
  pass(made, 10);
  made.worker({ name: "tick", schedule: { cron: "*/10 * * * *" }, secrets: { KEY: "right" } });
  made.settle();
  expect(made.placed).toEqual([`tick/at-${noon + 600}@a:${generation}`]);
});

function waitingWorld(makeUpMs: number): PlanWorld {
  const made = new PlanWorld();
  made.alertsSince = 0;
  made.agent("a");
  made.outcomes.set("tick", "done");
  made.worker({ name: "db" }, { stopped: true });
  made.worker({ name: "tick", schedule: { cron: "*/10 * * * *", makeUpMs }, dependsOn: ["db"] });
  made.settle();
  return made;
}

test("reports runs that wait for a dependency, and makes up the latest one", () => {
  const made = waitingWorld(3_600_000);
  pass(made, 11);
  expect([made.view("tick")?.status, alerts(made)]).toEqual(["starting", []]);
  made.run(3, 60_000);
  expect(alerts(made)).toEqual([
    expect.stringMatching(/T12:10\S+ has not started: it depends on db, which is stopped$/),
  ]);
  expect(made.view("tick")?.status).toBe("degraded");
  pass(made, 10);
  expect(made.explain("tick")).toContain("The last 2 runs were not started");
  made.change("db", (record) => ({ ...record, stopped: false }));
  made.settle();
  expect(runs(made)).toEqual([1200]);
  expect(made.view("tick")).toMatchObject({ status: "scheduled", problems: [] });
});

test("counts a run only once if its dependency is met too late", () => {
  const made = waitingWorld(60_000);
  pass(made, 15);
  made.change("db", (record) => ({ ...record, stopped: false }));
  made.settle();
  expect(made.explain("tick")).toContain("The last run was missed");
});

test.each([
  { isStarted: true, placed: [], results: [600] },
  { isStarted: undefined, placed: [`tick/at-${noon + 600}@b:1`], results: [] },
])("a run on a lost agent moves only if it has not begun: %j", ({ isStarted, placed, results }) => {
  const made = world();
  pass(made, 10);
  made.put(keys.claim("tick", `at-${noon + 600}`), { agent: "a", isStarted });
  made.agent("b");
  made.loseAgent("a");
  pass(made, 1);
  expect([made.placed, runs(made)]).toEqual([placed, results]);
  pass(made, 9);
  expect(made.placed).toHaveLength(1);
});
