// The table of workers. Workers that need attention come first, unless the user sorts by a column.

import { useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { Pill } from "../components/pill.tsx";
import { formatAgo, formatBytes, formatDuration, formatPercent } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { statusTone } from "../scheduler/phases.ts";
import { ReasonRow } from "../scheduler/reason-row.tsx";
import { isUnhealthy, lastRunOf, readyText, reasonsOf } from "../scheduler/worker-health.ts";
import { RunMarks } from "./run-table.tsx";

const metricLabels = { restarts: "Restarts", cpuUsed: "CPU", memoryBytes: "Memory" } as const;
type Metric = keyof typeof metricLabels;

/** How long a row shows the "changed" tag after its worker is changed. */
const freshMs = 15_000;

export function WorkerTable({
  workers,
  now,
}: {
  readonly workers: readonly WorkerView[];
  readonly now: number;
}) {
  const [order, setOrder] = useState<Metric>();
  const weight = (worker: WorkerView) => (order ? sum(worker, order) : urgency(worker, now));
  return (
    <section class="card table-box">
      <table class="stacked">
        <thead>
          <tr>
            <th>Worker</th>
            <th>State</th>
            <th>Ready</th>
            {(Object.keys(metricLabels) as Metric[]).map((metric) => (
              <th
                key={metric}
                class="number"
                aria-sort={metric === order ? "descending" : undefined}
              >
                <button
                  type="button"
                  onClick={() => setOrder(metric === order ? undefined : metric)}
                >
                  {metricLabels[metric]}
                </button>
              </th>
            ))}
            <th>Agents</th>
          </tr>
        </thead>
        <tbody>
          {workers
            .toSorted((a, b) => weight(b) - weight(a))
            .map((worker) => (
              <WorkerRow key={worker.name} worker={worker} now={now} />
            ))}
        </tbody>
      </table>
    </section>
  );
}

interface RowProps {
  readonly worker: WorkerView;
  readonly now: number;
}

function WorkerRow({ worker, now }: RowProps) {
  const { name, spec, status, changedAt, changedBy } = worker;
  const isFresh = now - changedAt < freshMs;
  const isIdle = worker.instances.length === 0;
  return (
    <>
      <tr class={isUnhealthy(worker, now) ? "troubled" : undefined}>
        <th scope="row" class="named">
          <span>
            <a data-row href={linkTo(["workers", name])} title={name}>
              {name}
            </a>
            {spec.processes && <span class="tag">app</span>}
            {spec.kind === "job" && <span class="tag">job</span>}
            {spec.site?.domains?.[0] && (
              <span class="tag" title={spec.site.domains.join(", ")}>
                site
              </span>
            )}
            {spec.expose && (
              <span class="tag" title="The port of the stable address">
                :{spec.expose.port}
              </span>
            )}
            {isFresh && (
              <a
                class="tag fresh"
                href={linkTo(["workers", name], { tab: "events" })}
                title={`by ${changedBy}`}
              >
                changed
              </a>
            )}
          </span>
        </th>
        <td data-label="State" class="state">
          <Pill tone={statusTone(status)}>{status}</Pill>
        </td>
        {isIdle ? <Idle worker={worker} now={now} /> : <MetricCells worker={worker} />}
      </tr>
      <ReasonRow columns={7} reasons={reasonsOf(worker, now)} lastLines={worker.lastWords?.lines} />
    </>
  );
}

function MetricCells({ worker }: { readonly worker: WorkerView }) {
  const { running, instances } = worker;
  const agents = [...new Set(instances.flatMap(({ agent }) => agent ?? []))].sort();
  return (
    <>
      <td data-label="Ready" class="cut">
        {readyText(worker)}
      </td>
      <td data-label="Restarts" class="number">
        {sum(worker, "restarts")}
      </td>
      <td data-label="CPU" class="number">
        {running === 0 ? "–" : formatPercent(sum(worker, "cpuUsed"))}
      </td>
      <td data-label="Memory" class="number">
        {running === 0 ? "–" : formatBytes(sum(worker, "memoryBytes"))}
      </td>
      <td class="cut muted aside" title={agents.join(", ")}>
        {agents.length > 1 ? `${agents.length} agents` : (agents[0] ?? "–")}
      </td>
    </>
  );
}

/**
 * Fills the usage columns of a worker that has no instances with its recent results and next run
 * time.
 */
function Idle({ worker, now }: RowProps) {
  const { runs = [], nextRunAt, stopped, changedAt } = worker;
  const endedAt = lastRunOf(worker)?.endedAt;
  const parts = [
    endedAt && `ran ${formatAgo(endedAt, now)}`,
    nextRunAt && `next in ${formatDuration(nextRunAt - now)}`,
    stopped && `changed ${formatAgo(changedAt, now)}`,
  ];
  return (
    <td colSpan={5} class="wide idle muted">
      {parts.filter(Boolean).join(" · ")}
      {runs.length > 0 && <RunMarks runs={runs} />}
    </td>
  );
}

function urgency(worker: WorkerView, now: number): number {
  if (isUnhealthy(worker, now)) return 2;
  return worker.problems.length > 0 ? 1 : 0;
}

function sum({ instances }: WorkerView, metric: Metric): number {
  return instances.reduce((total, instance) => total + instance[metric], 0);
}
