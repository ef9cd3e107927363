// The format of CPU and memory history. Each agent keeps its own history and serves it on request,
// because the readings would otherwise be most of the store's writes.

import { z } from "zod";

/**
 * Agents take a reading slightly more than ten seconds apart. A step must be longer than that, or
 * some steps would be empty.
 */
export const usageSpans = {
  hour: { stepMs: 15_000, steps: 240 },
  day: { stepMs: 300_000, steps: 288 },
} as const;

/**
 * Points of the form [start of step, mean cores, peak memory, number of readings], oldest first.
 */
export const usagePointsSchema = z
  .array(z.tuple([z.number(), z.number(), z.number(), z.number()]))
  .max(1000);

export type UsageSpan = keyof typeof usageSpans;
export type UsagePoints = z.output<typeof usagePointsSchema>;

export function stepOf(at: number, span: UsageSpan): number {
  return at - (at % usageSpans[span].stepMs);
}
