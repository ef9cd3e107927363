import { expect, test } from "vitest";
import { createLogger } from "../../../base/log/logger.ts";
import { HealthEndpoints, type HealthSource } from "./health-endpoints.ts";

/** Probes the readiness 21 times, and resolves to the levels that were logged. */
async function levelsOf(state: Partial<HealthSource>): Promise<string[]> {
  const levels: string[] = [];
  const write = (line: string) => levels.push(JSON.parse(line).level);
  const log = createLogger({ level: "info", format: "json", write, now: () => 0 });
  const healthy = {
    alarms: () => [],
    hasLeader: () => true,
    isLearner: () => false,
    async read() {},
  };
  const path = "/readyz";
  const probe = new HealthEndpoints({ ...healthy, ...state }, log).endpoints().get(path);
  const request = { method: "GET", path, query: new URLSearchParams(), headers: {}, secure: false };
  for (let count = 0; count < 21; count++) expect((await probe?.(request))?.status).toBe(503);
  return levels;
}

test.each(["isStarting", "isLearner"])("logs an error for %s only if it persists", async (name) => {
  expect(await levelsOf({ [name]: () => true })).toEqual([...Array(20).fill("info"), "error"]);
});

test("logs an error at once for a member that has served", async () => {
  expect(await levelsOf({ alarms: () => ["CORRUPT"] })).toEqual(Array(21).fill("error"));
});
