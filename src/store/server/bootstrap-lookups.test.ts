import { expect, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { lookUpUntilFound } from "./bootstrap-lookups.ts";

/** Looks up a name that appears in DNS after `appearsMs`. */
function lookUp(appearsMs: number) {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const addressesOf = async () => {
    if (clock.now() < appearsMs) throw new Error("no such host");
    return ["10.0.0.1", "10.0.0.2"];
  };
  const dependencies = {
    hostNames: { addressesOf },
    clock,
    log: silentLogger,
    signal: stop.signal,
  };
  const outcome = lookUpUntilFound("a", dependencies).catch((error: Error) => error.message);
  return { outcome, clock, stop };
}

test.each([
  [25_000, "10.0.0.1"],
  [35_000, "no such host"],
])("a name that appears after %d ms gives %s", async (appearsMs, expected) => {
  const { outcome, clock } = lookUp(appearsMs);
  for (let second = 0; second < 40; second++) await clock.pass(1000);
  expect(await outcome).toBe(expected);
});

test("the retries stop when the start is aborted", async () => {
  const { outcome, clock, stop } = lookUp(5_000);
  await clock.pass(1000);
  stop.abort();
  expect(await outcome).toBe("no such host");
});
