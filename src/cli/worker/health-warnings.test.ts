import { expect, test } from "vitest";
import { specOf, type TestSpec } from "../../scheduler/planner/testing/plan-world.ts";
import { healthWarnings } from "./health-warnings.ts";

const safe = {
  name: "web",
  artifact: { sha256: "0".repeat(64) },
  expose: { port: 80 },
  checks: { ready: { probe: { http: "/", status: 200 } } },
  update: { rollBackWindowMs: 0 },
};

test.each<[string, Partial<TestSpec>]>([
  ["port is open", { checks: {} }],
  ["redirect", { checks: { ready: { probe: { http: "/" } } } }],
  ["fixed address", { checks: { ready: { probe: { http: "http://127.0.0.1/" } } } }],
  ["--site or --domain", { count: 2 }],
  ["--roll-back-window", { update: {} }],
])("warns with the words %j", (text, change) => {
  expect(healthWarnings(specOf({ ...safe, ...change }))).toEqual([expect.stringContaining(text)]);
});

test("does not warn about a job or a service with a strict check", () => {
  expect(healthWarnings(specOf(safe))).toEqual([]);
  expect(healthWarnings(specOf({ ...safe, count: 2, site: {} }))).toEqual([]);
  expect(healthWarnings(specOf({ name: "once", kind: "job" }))).toEqual([]);
});

test("does not suggest a site for a service whose check is not HTTP", () => {
  const checks = { ready: { probe: { command: ["true"] } } };
  expect(healthWarnings(specOf({ ...safe, count: 2, checks }))).toEqual([]);
});
