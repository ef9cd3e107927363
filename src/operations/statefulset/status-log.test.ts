import { expect, test } from "vitest";
import { createLogger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { StatusLog } from "./status-log.ts";

/** Makes each report at its time, and returns the lines that were logged. */
function logOf(...reports: [seconds: number, reason?: string, advice?: string][]): string[] {
  const lines: string[] = [];
  const write = (line: string) => {
    const { level, reason } = JSON.parse(line);
    lines.push(`${level} ${reason}`);
  };
  let nowMs = 0;
  const log = createLogger({ level: "info", format: "json", write, now: () => 0 });
  const status = new StatusLog("waiting", log, { now: () => nowMs } as Clock);
  for (const [seconds, reason, advice] of reports) {
    nowMs = seconds * 1000;
    status.report(reason, advice);
  }
  return lines;
}

test("warns once when a wait persists, even if its reason has changed", () => {
  const lines = logOf([0, "a"], [1, "a"], [89, "b"], [90, "b"], [500, "b"]);
  expect(lines).toEqual(["info a", "info b", "warn b"]);
});

test("times each wait separately", () => {
  expect(logOf([0, "a"], [1], [100, "a"])).toEqual(["info a", "info a"]);
});

test("gives advice only when its own condition has persisted", () => {
  const lines = logOf([0, "a"], [100, "b", "Restore"], [190, "b", "Restore"]);
  expect(lines).toEqual(["info a", "info b", "warn b. Restore"]);
});
