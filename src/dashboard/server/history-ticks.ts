// Merges the members' metrics histories of the last day into one tick per minute.

import { type HistorySample, historySteps } from "../../base/metrics/metric-samples.ts";
import type { ClusterTick, MemberSample } from "../api.ts";

/**
 * Returns the ticks later than `after`. `pages` pairs each member's id with its /metrics/history
 * response. An invalid response counts as empty, because etcd does not have that endpoint.
 */
export function historyTicks(
  pages: readonly (readonly [string, string])[],
  after: number,
): ClusterTick[] {
  const minutes = new Map<number, Record<string, MemberSample>>();
  for (const [id, text] of pages) {
    for (const { at, ...sample } of samplesIn(text)) {
      if (at > after) minutes.set(at, { ...minutes.get(at), [id]: { ...sample, lag: null } });
    }
  }
  return [...minutes].map(([at, members]) => ({ at, members })).sort((a, b) => a.at - b.at);
}

function samplesIn(text: string): readonly HistorySample[] {
  try {
    const samples: HistorySample[] = JSON.parse(text).samples.slice(-historySteps);
    return samples.filter((sample) =>
      Object.values(sample).every((value) => value === null || typeof value === "number"),
    );
  } catch {
    return [];
  }
}
