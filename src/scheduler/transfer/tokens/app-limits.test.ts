import { expect, test } from "vitest";
import { specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { requireAppLimits } from "./app-limits.ts";

function recordOf(name: string, fields: Partial<TestSpec>): WorkerRecord {
  const spec = specOf({ name, ...fields });
  return { spec, generation: 1, stopped: false, changedAt: 0, changedBy: "" };
}

const ready = (probe: { http: string } | { command: string[] }) => ({
  checks: { ready: { probe, intervalMs: 100 } },
});
const secrets = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`V${at}`, "key"]));
const environment = { LARGE: "x".repeat(100_000) };

test.each<[string, number, Partial<TestSpec>]>([
  ["101 workers", 100, { count: 0 }],
  ["1100 instances", 10, { count: 100 }],
  ["1500 instances", 2, { count: 5, schedule: { cron: "@daily", overlap: "allow" } }],
  ["900 scheduled starts", 2, { count: 300, schedule: { cron: "* * * * *" } }],
  ["660 scheduled starts", 10, { count: 2, schedule: { cron: "*/2 * * * * *" } }],
  ["6600 possible restarts", 10, { restart: { attempts: 1_000_000, minDelayMs: 0 } }],
  ["1500 checks", 2, { count: 50, ...ready({ http: "/" }) }],
  ["1200 checks", 5, ready({ command: ["true"] })],
  ["2500 variables", 4, { secrets }],
  ["bytes of specifications", 10, { environment }],
  ["bytes of specifications", 1, { environment, count: 100 }],
])("refuses the worker that gives an app %s", (excess, fitting, fields) => {
  const stored: WorkerRecord[] = [];
  const add = () => {
    const record = recordOf(`shop.${stored.length}`, fields);
    requireAppLimits(record, stored);
    stored.push(record);
  };
  while (stored.length < fitting) add();
  expect(add).toThrow(new RegExp(`the app shop would have .*${excess}.* the limit .* is \\d+`));
});

test("an app beyond a limit can still change and shrink, but not grow", () => {
  const stored = [recordOf("shop", { count: 5_000 })];
  requireAppLimits(recordOf("shop", { count: 5_000 }), stored);
  requireAppLimits(recordOf("shop", { count: 4_000 }), stored);
  expect(() => requireAppLimits(recordOf("shop", { count: 5_001 }), stored)).toThrow("instances");
  const large = [recordOf("shop", { count: 2_000 })];
  requireAppLimits(recordOf("shop", { count: 2_000, environment: { NEW: "1" } }), large);
});
