import { expect, test } from "vitest";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";

test("writes at most maxLines per period and reports suppressed events with the next line", () => {
  const clock = new ManualClock();
  const logger = new RateLimitedLogger({ maxLines: 2, periodMs: 1_000 }, clock);
  const lines: number[] = [];
  const log = (events?: number) => logger.log((suppressed) => lines.push(suppressed), events);
  for (let i = 0; i < 3; i++) log();
  clock.advance(999);
  log(5);
  expect(lines).toEqual([0, 0]);
  clock.advance(1);
  for (let i = 0; i < 3; i++) log();
  expect(lines).toEqual([0, 0, 6, 0]);
});
