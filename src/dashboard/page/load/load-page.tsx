// The load page, which shows the callers and key prefixes that load the cluster.

import { useEffect, useState } from "preact/hooks";
import {
  type LoadOrder,
  type LoadReport,
  onlyOwnNotice,
  withoutKeysNotice,
} from "../../../operations/load/load-report.ts";
import { Choice } from "../components/controls.tsx";
import { Header } from "../components/header.tsx";
import { Empty, FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { formatDuration, formatNumberOf } from "../lib/format.ts";
import { useResource } from "../lib/use-resource.ts";
import { LoadPlots } from "./load-plots.tsx";
import { LoadTables } from "./load-tables.tsx";

const intervalMs = 2_000;
const historyMs = 5 * 60_000;
/** A longer pause, as in a hidden tab, restarts the plots, because a line would bridge the gap. */
const maxGapMs = 30_000;

const orderLabels: Readonly<Record<LoadOrder, string>> = {
  load: "Load",
  calls: "Calls",
  writes: "Writes",
  bytes: "Bytes",
  time: "Time",
  watches: "Watches",
  leases: "Leases",
  refusals: "Refusals",
};

export function LoadPage() {
  const [order, setOrder] = useState<LoadOrder>("load");
  const { value, failure } = useResource<LoadReport>(`/api/load?sort=${order}`, intervalMs);
  const [history, setHistory] = useState<readonly LoadReport[]>([]);
  useEffect(() => {
    if (value) setHistory((known) => appendReport(known, value));
  }, [value]);
  const report = value ?? history.at(-1);
  const hasLoad = report !== undefined && report.members.length > 0;
  return (
    <div class="load">
      <Header
        title="Load"
        lead={
          hasLoad &&
          `${formatNumberOf(report.members.length, "member")} · averages of the last ${formatDuration(report.windowMs)}`
        }
      >
        {hasLoad && (
          <>
            <span class="muted">Sort by</span>
            <Choice label="Sort by" options={orderLabels} value={order} onChange={setOrder} />
          </>
        )}
      </Header>
      <FailureNotice failure={failure} isStale={hasLoad} />
      {!report && !failure && <Loading />}
      {report?.missing.map(({ name, problem }) => (
        <Notice key={name} tone="warn">
          <strong>{name}</strong> is missing: {problem}
        </Notice>
      ))}
      {report?.onlyOwn && <Notice>{onlyOwnNotice}</Notice>}
      {report?.withoutKeys && <Notice>{withoutKeysNotice(report)}</Notice>}
      {report?.callerCount === 0 && (
        <Empty title={hasLoad ? "No recent calls" : "No member reported its load"}>
          The busiest callers and key prefixes appear here.
        </Empty>
      )}
      {report && report.callerCount > 0 && (
        <>
          <LoadPlots history={history} />
          <LoadTables report={report} />
        </>
      )}
    </div>
  );
}

function appendReport(history: readonly LoadReport[], report: LoadReport): readonly LoadReport[] {
  const gapMs = report.at - (history.at(-1)?.at ?? 0);
  // After a change of the order, the first report can be an old one from the cache.
  if (gapMs <= 0) return history;
  if (gapMs > maxGapMs) return [report];
  return [...history.filter(({ at }) => at > report.at - historyMs), report];
}
