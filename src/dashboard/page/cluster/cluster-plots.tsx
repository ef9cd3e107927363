// Plots of cluster activity over time. Client load is aggregated across members, and resource usage
// is plotted per member.

import { useMemo, useState } from "preact/hooks";
import type { CauseField } from "../../../base/metrics/metric-samples.ts";
import type { ClusterHistoryView, ClusterTick, MemberSample, MemberView } from "../../api.ts";
import { Choice } from "../components/controls.tsx";
import { Plot, type PlotLine } from "../components/plot.tsx";
import {
  formatByteRate,
  formatBytes,
  formatCount,
  formatMs,
  formatPercent,
  formatRate,
} from "../lib/format.ts";
import { type Incremental, useResource } from "../lib/use-resource.ts";
import { causeLines } from "./cause-lines.ts";
import { plottedTicks } from "./plotted-ticks.ts";

interface ClusterPlotsProps {
  readonly ticks: readonly ClusterTick[];
  readonly members: readonly MemberView[];
}

type Field = Exclude<keyof MemberSample, CauseField>;

const spanLabels = { live: "10 minutes", hour: "Hour", day: "Day" } as const;
const spansMs = { live: 600_000, hour: 3_600_000, day: 86_400_000 } as const;
const maxMinutes = 24 * 60;
const noTicks: readonly ClusterTick[] = [];

/**
 * Refetches the last few minutes each time, because some members may not have recorded them yet.
 */
const incremental: Incremental<ClusterHistoryView> = {
  urlAfter: ({ ticks }) => `/api/cluster/history?after=${ticks.at(-5)?.at ?? 0}`,
  add: (known, update) => {
    const older = known.ticks.filter(
      ({ at }) => at < (update.ticks[0]?.at ?? Number.POSITIVE_INFINITY),
    );
    return { ticks: [...older, ...update.ticks].slice(-maxMinutes) };
  },
};

export function ClusterPlots({ ticks: newest, members }: ClusterPlotsProps) {
  const [span, setSpan] = useState<keyof typeof spanLabels>("live");
  const history = useResource("/api/cluster/history", 60_000, incremental).value?.ticks ?? noTicks;
  const live = span === "live" ? newest : noTicks;
  const ticks = useMemo(() => plottedTicks(live, history, spansMs[span]), [live, history, span]);
  const times = useMemo(() => ticks.map(({ at }) => at), [ticks]);
  // `members` is a new array on every poll. Memoizing on the ids and names avoids rebuilding the
  // plots.
  const names = members.map(({ id, name }) => `${id} ${name || id}`).join("\n");
  const plots = useMemo(() => plotsOf(ticks, names, span === "live"), [ticks, names, span]);
  // A plot of causes has no lines until one occurs, and never has any on etcd.
  const shown = plots.filter(([, lines]) => lines.length > 0);
  return (
    <section aria-label="Activity">
      <header class="section-head">
        <h2>Activity</h2>
        {history.length > 0 && (
          <Choice label="Time range" options={spanLabels} value={span} onChange={setSpan} />
        )}
      </header>
      <div class="plots">
        {shown.map(([title, lines, format, minYRange]) => (
          <Plot
            key={title}
            title={title}
            times={times}
            lines={lines}
            format={format}
            minYRange={minYRange}
            minSpanMs={spansMs[span] / 10}
          />
        ))}
      </div>
    </section>
  );
}

/** Returns the title, lines, value formatter and minimum y-axis range of each plot. */
function plotsOf(ticks: readonly ClusterTick[], names: string, isLive: boolean) {
  const members = names.split("\n").map((line) => {
    const space = line.indexOf(" ");
    return { id: line.slice(0, space), name: line.slice(space + 1) };
  });
  const eachMember = (field: Field): PlotLine[] =>
    members.map(({ id, name }) => ({
      label: members.length === 1 ? "" : name,
      values: ticks.map((tick) => tick.members[id]?.[field] ?? null),
    }));
  const aggregate = (label: string, field: Field, combine = sum): PlotLine => ({
    label,
    values: ticks.map((tick) => combine(Object.values(tick.members).map((one) => one[field]))),
  });
  const latency = [
    aggregate("median", "writeMs50", maximum),
    aggregate("p99", "writeMs99", maximum),
  ];
  const traffic = [aggregate("in", "receivedBytes"), aggregate("out", "sentBytes")];
  return [
    ["Requests", [aggregate("reads", "reads"), aggregate("writes", "writes")], formatRate, 10],
    ["Write latency", latency, formatMs, 2],
    ["Pauses (% of the time)", causeLines(ticks, "paused", Math.max), formatPercent, 0.01],
    ["Slow requests", causeLines(ticks, "slow", (a, b) => a + b), formatRate, 1],
    ["Disk sync, p99", eachMember("fsyncMs99"), formatMs, 2],
    // Lag is computed by polling all members at once, so the members' own history does not include
    // it.
    [isLive ? "Lag (entries)" : "Keys", eachMember(isLive ? "lag" : "keys"), formatCount, 10],
    ["Database", eachMember("dbBytes"), formatBytes, 1e6],
    ["Memory", eachMember("memoryBytes"), formatBytes, 1e8],
    ["CPU (% of one core)", eachMember("cpu"), formatPercent, 0.1],
    ["Client traffic", traffic, formatByteRate, 1000],
    ["Watch events", [aggregate("", "watchEvents")], formatRate, 10],
  ] as const;
}

function sum(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null);
  return known.length === 0 ? null : known.reduce((total, value) => total + value, 0);
}

function maximum(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null);
  return known.length === 0 ? null : Math.max(...known);
}
