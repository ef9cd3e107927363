import { expect, test } from "vitest";
import { doorDeadlineMs, runDeadline } from "./guard-deadlines.ts";

const lease = { stopAtMs: 13_000, killAtMs: 19_000 };
const policies = ["stop", "pinned", "serve-on", "run-on"] as const;

test.each([
  ["is running", Infinity, [13_000, Infinity, Infinity, Infinity]],
  ["exits with a valid lease", 0, [13_000, 13_000, 300_000, Infinity]],
  ["exits long after its lease", 500_000, [13_000, 506_000, 800_000, Infinity]],
])("the times at which processes stop if the agent %s", (_, sinceMs, times) => {
  expect(policies.map((it) => runDeadline(it, lease, sinceMs).stopAtMs)).toEqual(times);
});

test("the front door outlasts a restart of the agent, and stays open for a web process", () => {
  expect(doorDeadlineMs(["stop"], lease, 0)).toBe(13_000);
  expect(doorDeadlineMs([], lease, 500_000)).toBe(506_000);
  expect(doorDeadlineMs(["stop", "serve-on"], lease, 500_000)).toBe(800_000);
});
