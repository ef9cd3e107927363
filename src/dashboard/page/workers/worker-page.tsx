// The detail page of a worker, with its actions and tabs for its instances, logs, history, events
// and specification.

import { useRef } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import type { EventList as Events } from "../../../scheduler/commands/api/monitoring-api.ts";
import { Header } from "../components/header.tsx";
import { Empty, FailureNotice, Notice } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatDuration } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { linkTo, type Route } from "../lib/route.ts";
import { useNow } from "../lib/timer-hooks.ts";
import { hasUnsavedText } from "../lib/unsaved-text.ts";
import { useMayChangeWorker } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";
import { EventList } from "../scheduler/event-list.tsx";
import { useScheduler } from "../scheduler/live-scheduler.ts";
import { statusTone } from "../scheduler/phases.ts";
import { SchedulerNotice } from "../scheduler/scheduler-notice.tsx";
import { UsagePlots } from "../scheduler/usage-plots.tsx";
import { readyText } from "../scheduler/worker-health.ts";
import { AppOverview, isMainWorker } from "./app-overview.tsx";
import { TrafficPlots } from "./traffic-plots.tsx";
import { WorkerActions } from "./worker-actions.tsx";
import { WorkerHistory } from "./worker-history.tsx";
import { WorkerLogs } from "./worker-logs.tsx";
import { WorkerOverview } from "./worker-overview.tsx";
import { WorkerProblems } from "./worker-problems.tsx";
import { WorkerRollout } from "./worker-rollout.tsx";
import { WorkerSpec } from "./worker-spec.tsx";

interface WorkerPageProps {
  readonly name: string;
  readonly query: Route["query"];
}

const tabLabels = {
  instances: "Overview",
  logs: "Logs",
  history: "History",
  events: "Events",
  specification: "Specification",
} as const;

export function WorkerPage({ name, query }: WorkerPageProps) {
  const { tab = "instances" } = query;
  const mayChange = useMayChangeWorker(name);
  useNow();
  const { state, connection } = useScheduler();
  const current = state?.workers.get(name);
  const lastSeen = useRef(current);
  if (current) lastSeen.current = current;
  // The editor stays open if the worker is deleted, so that the user's text is kept.
  const worker = hasUnsavedText("page") ? lastSeen.current : current;
  if (!worker) {
    return (
      <>
        <Header
          title={name}
          lead={state && tab === "logs" && "This worker does not currently exist"}
        />
        <SchedulerNotice state={state} connection={connection} />
        {state && tab === "logs" && (
          <section class="card">
            <WorkerLogs name={name} worker={undefined} query={query} />
          </section>
        )}
        {state && tab !== "logs" && (
          <Empty title={lastSeen.current ? "This worker has been deleted" : "Worker not found"}>
            <a href={linkTo(["workers"])}>All workers</a> ·{" "}
            <a href={linkTo(["workers", name], { tab: "logs" })}>Remaining logs</a>
          </Empty>
        )}
      </>
    );
  }
  const isApp = isMainWorker(worker, state?.workers.keys() ?? []);
  return (
    <>
      <Header title={name} lead={current && <Lead worker={worker} />}>
        {current && mayChange && worker.status !== "deleting" && <WorkerActions worker={worker} />}
      </Header>
      <SchedulerNotice state={state} connection={connection} />
      {state && !current && (
        <Notice tone="warn">
          This worker has been deleted. Copy your changes if you still need them.
        </Notice>
      )}
      {current && <WorkerRollout worker={worker} />}
      {current && <WorkerProblems worker={worker} isBrief={tab !== "instances"} />}
      <section class="card" aria-label={name}>
        <nav class="tabs" aria-label="Worker details">
          {Object.entries(tabLabels).map(([id, label]) => (
            <a
              key={id}
              href={linkTo(["workers", name], { tab: id })}
              aria-current={id === tab ? "page" : undefined}
            >
              {label}
            </a>
          ))}
        </nav>
        <Tab worker={worker} query={query} isApp={isApp} />
      </section>
      {tab === "instances" && worker.spec.site && <TrafficPlots name={name} />}
      {tab === "instances" && <UsagePlots of="workers" name={name} />}
    </>
  );
}

function Tab(props: {
  readonly worker: WorkerView;
  readonly query: Route["query"];
  readonly isApp: boolean;
}) {
  const { worker, query, isApp } = props;
  switch (query.tab) {
    case "logs":
      return <WorkerLogs name={worker.name} worker={worker} query={query} isApp={isApp} />;
    case "history":
      return <WorkerHistory worker={worker} />;
    case "events":
      return <WorkerEvents name={worker.name} />;
    case "specification":
      return <WorkerSpec worker={worker} />;
    default:
      return (
        <>
          {isApp && <AppOverview worker={worker} />}
          <WorkerOverview worker={worker} />
        </>
      );
  }
}

function Lead({ worker }: { readonly worker: WorkerView }) {
  const { status, wanted, nextRunAt, spec } = worker;
  const parts = [
    wanted > 0 && `${readyText(worker)} ready`,
    nextRunAt && `next run in ${formatDuration(nextRunAt - Date.now())}`,
  ];
  return (
    <>
      <Pill tone={statusTone(status)}>{status}</Pill> {parts.filter(Boolean).join(" · ")}
      {spec.partOf && (
        <>
          {" · "}a process of the app <a href={linkTo(["workers", spec.partOf])}>{spec.partOf}</a>
        </>
      )}
    </>
  );
}

/** The events of one worker from the last day. */
function WorkerEvents({ name }: { readonly name: string }) {
  const url = withQuery("/manage/events", { worker: name, limit: 200 });
  const { value, failure } = useResource<Events>(url, 3_000);
  if (!value) return <FailureNotice failure={failure} />;
  if (value.events.length === 0) return <Empty title="No events in the last day" />;
  return <EventList events={value.events} />;
}
