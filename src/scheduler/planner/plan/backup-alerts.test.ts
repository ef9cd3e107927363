import { beforeEach, expect, test } from "vitest";
import { backupProblems } from "../../commands/view/agent-view.ts";
import { appViews } from "../../commands/view/app-view.ts";
import { alertRecordSchema } from "../../shared/model/alerts.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { recordsUnder } from "../../shared/store/record.ts";
import { PlanWorld } from "../testing/plan-world.ts";

const hourMs = 3_600_000;
let world: PlanWorld;

beforeEach(() => {
  world = new PlanWorld();
  world.alertsSince = 1;
  world.agent("one");
});

/** Lets the time pass, and returns all alerts so far. */
function alertsAfter(hours: number): string[] {
  world.wallMs += hours * hourMs;
  world.settle();
  const { entries } = world.store.read([prefixes.alerts]);
  const alerts = recordsUnder(entries, prefixes.alerts, alertRecordSchema);
  return alerts.map(({ kind, agent }) => `${kind} ${agent}`);
}

function succeed(agent: string): void {
  world.put(keys.backup(agent), { startedAt: world.wallMs, succeededAt: world.wallMs });
}

test("a backup that stops running is reported once, and again after a later success", () => {
  succeed("one");
  expect(alertsAfter(2.9)).toEqual([]);
  expect(backupProblems(world.cluster, world.wallMs)).toEqual([]);
  expect(alertsAfter(0.2)).toEqual(["backup-overdue one"]);
  expect(backupProblems(world.cluster, world.wallMs).join()).toContain("of one is overdue");
  expect(alertsAfter(24)).toHaveLength(1);
  succeed("one");
  expect(alertsAfter(4)).toHaveLength(2);
});

test("a failed backup is reported at once, with its cause", () => {
  world.put(keys.backup("one"), { startedAt: world.wallMs, error: "Access Denied" });
  expect(alertsAfter(0)).toEqual(["backup-failed one"]);
  expect(backupProblems(world.cluster, world.wallMs).join()).toContain("failed: Access Denied.");
});

test("kept data on a server that never backs up is overdue once another server has backups", () => {
  for (const agent of ["two", "three"]) world.agent(agent);
  world.put(keys.data("shop"), { agent: "two", identity: "two" });
  expect(alertsAfter(24)).toEqual([]);
  for (let hours = 0; hours < 4; hours++) {
    succeed("one");
    alertsAfter(1);
  }
  expect(alertsAfter(0)).toEqual(["backup-overdue two"]);
});

test("a server that has left is not reported", () => {
  succeed("gone");
  expect(alertsAfter(24)).toEqual([]);
  expect(backupProblems(world.cluster, world.wallMs)).toEqual([]);
});

test("damage to earlier backups is reported once, and does not hide a later failure", () => {
  const record = () => world.json<object>(keys.backup("one"));
  succeed("one");
  world.put(keys.backup("one"), { ...record(), damaged: 2 });
  expect(alertsAfter(0)).toEqual(["backup-failed one"]);
  expect(alertsAfter(1)).toHaveLength(1);
  expect(backupProblems(world.cluster, world.wallMs).join()).toContain("2 earlier backups have");
  world.put(keys.backup("one"), { ...record(), error: "Access Denied" });
  expect(alertsAfter(0)).toHaveLength(2);
});

test("an app shows the last trial restore only if that covered its data, or else the store", () => {
  for (const name of ["blog", "shop"]) {
    world.worker({ name, keep: ["data"] });
    world.put(keys.data(name), { agent: "one", identity: "one" });
  }
  world.worker({ name: "site" });
  const trial = { at: 7, workers: ["shop"], hasStore: true };
  world.put(keys.backup("one"), { startedAt: world.wallMs, trial });
  world.settle();
  const times = appViews(world.cluster, world.wallMs).map((it) => [it.name, it.restoreTestedAt]);
  expect(Object.fromEntries(times)).toEqual({ blog: undefined, shop: 7, site: 7 });
});
