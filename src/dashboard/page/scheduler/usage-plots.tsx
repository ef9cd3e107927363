// Plots of the CPU and memory usage of a worker or an agent, from the history that agents record.

import { useMemo, useState } from "preact/hooks";
import type { UsageView } from "../../../scheduler/commands/api/monitoring-api.ts";
import { Choice } from "../components/controls.tsx";
import { FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { Plot } from "../components/plot.tsx";
import { formatBytes, formatPercent } from "../lib/format.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";

/**
 * The polling interval. It is long because each request is relayed through the store to the agents.
 */
const intervalMs = 30_000;

interface UsagePlotsProps {
  readonly of: "workers" | "agents";
  readonly name: string;
  /**
   * The number of cores of an agent's machine. If set, CPU usage is shown as a percentage of all
   * cores.
   */
  readonly cores?: number | undefined;
}

export function UsagePlots({ of, name, cores }: UsagePlotsProps) {
  const mayQuery = usePermissions().mayWrite("scheduler/log-requests/");
  const [span, setSpan] = useState<"hour" | "day">("hour");
  const url = `/manage/${of}/${encodeURIComponent(name)}/usage?span=${span}`;
  const { value, failure } = useResource<UsageView>(mayQuery ? url : undefined, intervalMs);
  const plots = useMemo(() => value && <Plots usage={value} cores={cores} />, [value, cores]);
  if (!mayQuery) return null;
  return (
    <section aria-label="Usage">
      <header class="section-head">
        <h2>Usage</h2>
        <Choice
          label="Time range"
          options={{ hour: "Hour", day: "Day" }}
          value={span}
          onChange={setSpan}
        />
      </header>
      <FailureNotice failure={failure} isStale={value !== undefined} />
      {value && value.missing.length > 0 && (
        <Notice tone="warn">
          No response from {value.missing.join(", ")}, so the plots are incomplete.
        </Notice>
      )}
      {plots ?? (!failure && <Loading text="Loading usage" />)}
    </section>
  );
}

function Plots({
  usage,
  cores,
}: {
  readonly usage: UsageView;
  readonly cores: number | undefined;
}) {
  const { at, cpuUsed, memoryBytes, stepMs } = usage;
  const from = memoryBytes.findIndex((bytes) => bytes !== null);
  if (from < 0) return <p class="card empty">No instance has run long enough to be measured.</p>;
  // The latest interval may not have been measured yet.
  const to = memoryBytes.at(-1) === null ? -1 : undefined;
  const line = (values: UsageView["cpuUsed"]) => [{ label: "", values: values.slice(from, to) }];
  const shared = { times: at.slice(from, to), minSpanMs: 6 * stepMs };
  return (
    <div class="plots">
      <Plot
        title={cores ? "CPU" : "CPU (% of one core)"}
        lines={line(cpuUsed.map((used) => used && used / (cores || 1)))}
        format={formatPercent}
        minYRange={0.1}
        {...shared}
      />
      <Plot
        title="Memory"
        lines={line(memoryBytes)}
        format={formatBytes}
        minYRange={1e7}
        {...shared}
      />
    </div>
  );
}
