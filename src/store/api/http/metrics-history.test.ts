import { expect, test } from "vitest";
import { MetricRegistry } from "../../../base/metrics/metric-registry.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MetricsHistory } from "./metrics-history.ts";

test("keeps a day of samples at full minutes and skips a minute that cannot be read", () => {
  const clock = new ManualClock(12_345);
  const registry = new MetricRegistry();
  let isBroken = false;
  registry.counter("process_cpu_seconds_total", "", () => {
    if (isBroken) throw new Error("EMFILE");
    return clock.now() / 4_000;
  });
  const history = new MetricsHistory({ registry, clock });
  for (let minute = 0; minute < 1_500; minute++) {
    isBroken = minute === 1_498;
    clock.advance(60_000);
  }
  const { samples } = history;
  expect(samples).toHaveLength(1_440);
  expect(samples.every(({ at, cpu }) => at % 60_000 === 0 && cpu === 0.25)).toBe(true);
  expect(samples.at(-1)!.at - samples.at(-2)!.at).toBe(120_000);
  history.close();
  expect(clock.timers).toBe(0);
});
