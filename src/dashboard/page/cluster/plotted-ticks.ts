// The moments that the cluster's plots show. No line is drawn across a time of which nothing is known.

import type { ClusterTick } from "../../api.ts";

/** Live ticks come every two seconds, and later when a member is slow to answer. */
const liveGapMs = 10_000;
const keptGapMs = 90_000;

/** The live ticks; where nobody looked, the minutes that members have kept; and an empty tick for each gap that is left. */
export function plottedTicks(
  live: readonly ClusterTick[],
  kept: readonly ClusterTick[],
  spanMs: number,
): ClusterTick[] {
  const from = Math.max(live.at(-1)?.at ?? 0, kept.at(-1)?.at ?? 0) - spanMs;
  const isUnseen = ({ at }: ClusterTick) =>
    at >= from && !live.some((tick) => Math.abs(tick.at - at) < liveGapMs / 2);
  const minutes = new Set(kept.filter(isUnseen));
  const all = [...live.filter(({ at }) => at >= from), ...minutes].sort((a, b) => a.at - b.at);
  return all.flatMap((tick, index) => {
    const before = all[index - 1] ?? tick;
    const gapMs = minutes.has(tick) || minutes.has(before) ? keptGapMs : liveGapMs;
    return tick.at - before.at > gapMs
      ? [{ at: (before.at + tick.at) / 2, members: {} }, tick]
      : [tick];
  });
}
