// Tests the alerts about failing instances, and the end of every kind of alert.

import { expect, test } from "vitest";
import { alertRecordSchema } from "../../shared/model/alerts.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { recordsUnder } from "../../shared/store/record.ts";
import { PlanWorld, type ScriptedOutcome, type TestSpec } from "../testing/plan-world.ts";

const site: TestSpec = { name: "web", site: {}, update: { order: "start-first" } };
const listener = { machine: "a", addresses: [], revision: 0, busy: [] };

class AlertWorld extends PlanWorld {
  constructor(spec: TestSpec = { name: "web" }, outcome: ScriptedOutcome = "ready") {
    super();
    this.alertsSince = 0;
    this.sendsResolved = true;
    this.agent("a");
    if (spec.site) this.put(keys.listener("web", "a"), listener);
    this.worker(spec);
    this.stay(outcome, 20);
  }

  stay(outcome: ScriptedOutcome, seconds: number): void {
    this.outcomes.set("web", outcome);
    this.run(seconds / 5, 5_000);
  }

  /** Reports the forwarder's verdict on these slots. */
  judge(slots: readonly string[], isConfirmed = true): void {
    const idOf = (slot: string) => keys.endpoint("a", "web", slot);
    const failing = slots.map((slot) => ({ id: idOf(slot), cause: "500\u001b", isConfirmed }));
    this.put(keys.listener("web", "a"), { ...listener, failing });
    this.settle();
  }

  /** Lists the kinds of the failures, and the messages of the ends, in the order of delivery. */
  get sent(): string[] {
    const { entries } = this.store.read([prefixes.alerts]);
    const queue = entries.toSorted((a, b) => a.createRevision - b.createRevision);
    return recordsUnder(queue, "", alertRecordSchema).map(({ kind, message, resolves }) =>
      resolves ? `${resolves.kind}. ${message}` : kind,
    );
  }
}

test("an instance that fails its requests is not ready, raises one alert and keeps running", () => {
  const world = new AlertWorld({ ...site, count: 2 });
  const { orders } = world;
  world.judge(["1"], false);
  world.stay("ready", 120);
  const problem = /^web\/1:? has failed all its recent requests through agent a: 500\\/;
  expect(world.view("web")).toMatchObject({
    status: "degraded",
    ready: 1,
    problems: [expect.stringMatching(problem)],
  });
  expect(world.explain("web")).toMatch(problem);
  expect(world.sent).toEqual([]);
  for (const slots of [["1"], [], ["1"], []]) {
    world.judge(slots);
    world.stay("ready", 55);
  }
  expect(world.sent).toEqual(["instance-unhealthy"]);
  expect(world.view("web")).toMatchObject({ status: "running", ready: 2, problems: [] });
  world.stay("ready", 5);
  expect(world.sent.slice(1)).toEqual([
    "instance-unhealthy. Resolved: all instances of web are healthy",
  ]);
  expect(world.orders).toEqual(orders);
});

test("instances that all fail are left to the alert of their site", () => {
  const world = new AlertWorld({ ...site, count: 2 });
  world.judge(["0", "1"]);
  expect([world.view("web")?.ready, world.sent]).toEqual([0, []]);
});

test("a frozen instance is not ready, and raises an alert after 30 s", () => {
  const world = new AlertWorld({ ...site, count: 2 });
  const key = keys.state("a", "web", "0");
  world.idle.add("a");
  world.put(key, { ...world.json<object>(key), suspicion: "is frozen" });
  world.stay("ready", 25);
  expect([world.view("web")?.ready, world.sent]).toEqual([1, []]);
  expect(world.plan().replanAtMs).toBe(world.nowMs + 5_000);
  world.stay("ready", 60);
  expect(world.sent).toEqual(["instance-unhealthy"]);
});

test.each<[string, (world: AlertWorld) => void]>([
  ["is up again", (world) => world.stay("ready", 60)],
  ["was stopped", (world) => world.change("web", (it) => ({ ...it, stopped: true }))],
  ["was taken offline", (world) => world.change("web", (it) => ({ ...it, maintenance: "" }))],
  ["was deleted", (world) => world.store.commit([], [{ delete: keys.worker("web") }])],
])("an outage ends once, despite stale plans, when the site %s", (end, act) => {
  const world = new AlertWorld(site);
  world.stay("restarting", 120);
  expect(world.sent).toEqual(["site-down"]);
  act(world);
  for (let round = 0; round < 5; round++) {
    const stale = world.plan();
    world.pass(1);
    world.step();
    for (const action of stale.actions) world.commitAction(action);
  }
  expect(world.sent).toEqual(["site-down", `site-down. Resolved: web ${end}`]);
  expect(world.store.read([prefixes.openAlerts]).entries).toEqual([]);
});

test("a site's instance that fails again after the end of its alert raises a new one", () => {
  const world = new AlertWorld(site);
  for (const seconds of [30, 90, 0]) {
    world.stay("failed", 5);
    world.stay("ready", seconds);
  }
  expect(world.sent.filter((it) => it.startsWith("instance"))).toEqual([
    "instance-failed",
    "instance-failed. Resolved: all instances of web are healthy",
    "instance-failed",
  ]);
});

test.each([
  ["rolled-back", true, 4],
  ["deployment-failed", false, 3],
])("%s ends with the next deploy that succeeds", (kind, rollBack, generation) => {
  const spec = { name: "web", update: { rollBack } };
  const world = new AlertWorld(spec);
  world.outcomes.set("web/2", "restarting");
  world.worker(spec);
  world.stay("ready", 120);
  expect(world.sent).toEqual([kind]);
  world.worker(spec);
  world.stay("ready", 30);
  expect(world.sent).toEqual([
    kind,
    `${kind}. Resolved: generation ${generation} of web is deployed`,
  ]);
});

test("the failures of a job end when all instances of a later run have succeeded", () => {
  const spec = { name: "web", kind: "job", count: 2 } as const;
  const world = new AlertWorld(spec, "crashed");
  world.outcomes.set("web/2/0", "crashed");
  world.worker(spec);
  world.stay("done", 10);
  expect(world.sent).toEqual(Array(3).fill("job-failed"));
  world.worker(spec);
  world.stay("done", 10);
  expect(world.sent.slice(3)).toEqual(["job-failed. Resolved: a later run of web has succeeded"]);
});

test("the alerts of a schedule end with later runs", () => {
  const world = new AlertWorld({ name: "web", schedule: { cron: "* * * * *" } });
  world.stay("ready", 120);
  expect(world.sent).toEqual(["schedule-missed"]);
  world.stay("crashed", 5);
  world.stay("done", 60);
  expect(world.sent.slice(1)).toEqual([
    "job-failed",
    "schedule-missed. Resolved: web runs on schedule again",
    "job-failed. Resolved: a later run of web has succeeded",
  ]);
});

test("a failed backup, damage and missing data end independently", () => {
  const world = new AlertWorld();
  const startedAt = world.wallMs;
  const sentAfter = (key: string, record: object) => {
    const count = world.sent.length;
    world.put(key, record);
    world.settle();
    return world.sent.slice(count);
  };
  const [backup, data] = [keys.backup("a"), keys.data("web")];
  const pin = { agent: "a", identity: "a" };
  expect(sentAfter(backup, { startedAt, error: "denied", damaged: 1 })).toHaveLength(2);
  expect(sentAfter(data, { ...pin, problem: "not mounted" })).toEqual(["missing-data"]);
  expect(sentAfter(backup, { startedAt, damaged: 1, isDamageReported: true })).toEqual([
    "backup-failed. Resolved: a backup of a has succeeded",
  ]);
  expect(sentAfter(backup, { startedAt })).toEqual([expect.stringContaining("backups intact")]);
  expect(sentAfter(data, pin)).toEqual([expect.stringContaining("no longer waits")]);
});

test.each<[string, (world: AlertWorld) => void]>([
  ["the agent stays away for a month", (world) => world.pass(31 * 86_400_000)],
  ["the webhook is removed", (world) => (world.alertsSince = undefined)],
])("an alert is forgotten without an end if %s", (_, act) => {
  const world = new AlertWorld();
  world.put(keys.access("gone"), { user: "user ops" });
  world.settle();
  expect(world.store.read([prefixes.openAlerts]).entries).toHaveLength(1);
  act(world);
  world.settle();
  expect([world.sent, world.store.read([prefixes.openAlerts]).entries]).toEqual([
    ["agent-lost"],
    [],
  ]);
});
