// Processor and memory over time. Each agent keeps its own and is asked for it: in the store, readings would be most of
// what is ever written.

import { z } from "zod";

/** Agents measure every ten seconds and a bit: a step has to be longer, or some would stay empty. */
export const usageSpans = {
  hour: { stepMs: 15_000, steps: 240 },
  day: { stepMs: 300_000, steps: 288 },
} as const;

/** Oldest first: when a step begins, the mean of cores, the most memory, and of how many readings. */
export const usagePointsSchema = z
  .array(z.tuple([z.number(), z.number(), z.number(), z.number()]))
  .max(1000);

export type UsageSpan = keyof typeof usageSpans;
export type UsagePoints = z.output<typeof usagePointsSchema>;

export function stepOf(at: number, span: UsageSpan): number {
  return at - (at % usageSpans[span].stepMs);
}
