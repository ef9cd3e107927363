// Builds the lines of the plots that break pauses and slow requests down by cause.

import type { CauseField } from "../../../base/metrics/metric-samples.ts";
import type { ClusterTick } from "../../api.ts";

/** Returns a line for each cause that occurs in `ticks`. `combine` merges the members' values. */
export function causeLines(
  ticks: readonly ClusterTick[],
  kind: "paused" | "slow",
  combine: (a: number, b: number) => number,
) {
  const samples = ticks.map((tick) => Object.values(tick.members));
  const fields = [...new Set(samples.flat().flatMap(Object.keys))]
    .filter((field): field is CauseField => field.startsWith(`${kind} `))
    .sort();
  return fields.map((field) => ({
    label: field.slice(kind.length + 1),
    values: samples.map((members) =>
      members.length === 0 ? null : members.reduce((all, one) => combine(all, one[field] ?? 0), 0),
    ),
  }));
}
