// Plots of a site's request rate, failures and latency, summed over all agents.

import { useMemo, useState } from "preact/hooks";
import type { TrafficView } from "../../../scheduler/commands/api/monitoring-api.ts";
import { Choice } from "../components/controls.tsx";
import { FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { Plot } from "../components/plot.tsx";
import { formatCount, formatMs, formatNumberOf, formatRate } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";
import { workerUrl } from "../scheduler/change-worker.ts";

/** The polling interval. Each request is relayed through the store to the agents. */
const intervalMs = 15_000;

export function TrafficPlots({ name }: { readonly name: string }) {
  const mayQuery = usePermissions().mayWrite("scheduler/usage-requests/");
  const [span, setSpan] = useState<"hour" | "day">("hour");
  const url = withQuery(`${workerUrl(name)}/traffic`, { span });
  const { value, failure } = useResource<TrafficView>(mayQuery ? url : undefined, intervalMs);
  const plots = useMemo(() => value && <Plots traffic={value} />, [value]);
  if (!mayQuery) return null;
  const { requests = 0, failures = 0, missing = [] } = value?.total ?? {};
  const logLink = (search: string) =>
    linkTo(["workers", name], { tab: "logs", requests: "true", timestamps: "true", search });
  return (
    <section aria-label="Traffic">
      <header class="section-head">
        <h2>Traffic</h2>
        {requests > 0 && (
          <span class="section-note">
            <a href={logLink("")}>{formatNumberOf(requests, "request")}</a> ·{" "}
            <a href={logLink("failed:")}>{formatCount(failures)} failed</a>
          </span>
        )}
        <Choice
          label="Time range of the traffic"
          options={{ hour: "Hour", day: "Day" }}
          value={span}
          onChange={setSpan}
        />
      </header>
      <FailureNotice failure={failure} isStale={value !== undefined} />
      {missing.length > 0 && (
        <Notice tone="warn">
          No figures from {missing.join(", ")}, so the plots are incomplete.
        </Notice>
      )}
      {plots ?? (!failure && <Loading text="Loading traffic" />)}
    </section>
  );
}

function Plots({ traffic }: { readonly traffic: TrafficView }) {
  const { at, stepMs, requestsPerSecond, failuresPerSecond, p50Ms, p99Ms } = traffic;
  const from = requestsPerSecond.findIndex((rate) => rate > 0);
  if (from < 0) return <p class="card empty">No requests were recorded in this period.</p>;
  // The latest step is incomplete and would look like a drop, so it is shown only if it is the first.
  const to = from < at.length - 1 ? -1 : undefined;
  const line = (values: readonly (number | null)[], label = "") => ({
    label,
    values: values.slice(from, to),
  });
  const shared = { times: at.slice(from, to), minSpanMs: 6 * stepMs };
  const rate = { ...shared, format: formatRate, minYRange: 0.1 };
  return (
    <div class="plots">
      <Plot title="Requests" lines={[line(requestsPerSecond)]} {...rate} />
      <Plot title="Failed requests" lines={[line(failuresPerSecond)]} {...rate} />
      <Plot
        title="Latency"
        lines={[line(p50Ms, "p50"), line(p99Ms, "p99")]}
        format={formatMs}
        minYRange={10}
        {...shared}
      />
    </div>
  );
}
