import { expect, test } from "vitest";
import { CompactionBudget } from "./compaction-budget.ts";

test("the compaction budget shrinks to its minimum while WAL writes are slow, and then recovers", () => {
  const budget = new CompactionBudget();
  const whole = budget.bytesPerSecond;
  let nowMs = 0;
  const after = (ms: number, isCompacting: boolean) => {
    for (let write = 0; write < 500; write++, nowMs += 10)
      budget.recordLatency(ms, isCompacting, nowMs);
    return budget.bytesPerSecond / whole;
  };
  expect([after(5, false), after(8, true), after(20, true), after(6, true)]).toEqual([
    1,
    1,
    1 / 32,
    1,
  ]);
});
