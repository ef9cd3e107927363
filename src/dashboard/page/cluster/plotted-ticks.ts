// Selects the samples for the cluster plots. Periods without data become gaps, so no line is drawn
// across them.

import type { ClusterTick } from "../../api.ts";

/**
 * Longest interval between live ticks that is not drawn as a gap. Ticks normally arrive every two
 * seconds, but a slow member delays them.
 */
const liveGapMs = 10_000;
const historyGapMs = 90_000;

/**
 * Merges the live ticks with the members' per-minute history, which is used only where there are no
 * live ticks. Inserts an empty tick into each remaining gap.
 */
export function plottedTicks(
  live: readonly ClusterTick[],
  history: readonly ClusterTick[],
  spanMs: number,
): ClusterTick[] {
  const from = Math.max(live.at(-1)?.at ?? 0, history.at(-1)?.at ?? 0) - spanMs;
  const lacksLiveTick = ({ at }: ClusterTick) =>
    at >= from && !live.some((tick) => Math.abs(tick.at - at) < liveGapMs / 2);
  const minutes = new Set(history.filter(lacksLiveTick));
  const all = [...live.filter(({ at }) => at >= from), ...minutes].sort((a, b) => a.at - b.at);
  return all.flatMap((tick, index) => {
    const before = all[index - 1] ?? tick;
    const gapMs = minutes.has(tick) || minutes.has(before) ? historyGapMs : liveGapMs;
    return tick.at - before.at > gapMs
      ? [{ at: (before.at + tick.at) / 2, members: {} }, tick]
      : [tick];
  });
}
