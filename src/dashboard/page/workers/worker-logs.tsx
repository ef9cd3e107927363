// The log viewer of a worker. It follows the logs live, searches everything that the agents retain,
// or downloads it. It also works for instances and workers that no longer exist.

import { useLayoutEffect, useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import type { LogSourceList } from "../../../scheduler/commands/api/monitoring-api.ts";
import { Checkbox, Choice, SearchField } from "../components/controls.tsx";
import { Icon } from "../components/icon.tsx";
import { Notice } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatNumberOf } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { goTo, linkTo, type Route } from "../lib/route.ts";
import { useResource } from "../lib/use-resource.ts";
import { workerUrl } from "../scheduler/change-worker.ts";
import { slotName } from "../scheduler/slot-names.ts";
import { LogLines } from "./log-lines.tsx";
import { type Log, useLog } from "./use-log.ts";

interface WorkerLogsProps {
  readonly name: string;
  /** The worker, or undefined if it has been deleted. */
  readonly worker: WorkerView | undefined;
  readonly query: Route["query"];
  /** Whether the worker is an app's main worker, so that all its processes can be shown. */
  readonly isApp?: boolean;
}

const maxLines = 500;
/**
 * Debounce delay for the search field. A search makes the agents read all of the worker's log
 * files.
 */
const debounceMs = 400;
const streamLabels: Readonly<Record<string, string>> = {
  "": "Both",
  stdout: "stdout",
  stderr: "stderr",
};

export function WorkerLogs({ name, worker, query, isApp }: WorkerLogsProps) {
  const { slot, app, requests, stream = "", search = "" } = query;
  const timestamps = query.timestamps === "true" ? "true" : "";
  const show = (change: Route["query"]) =>
    goTo(linkTo(["workers", name], { ...query, ...change }), true);
  const [typed, setTyped] = useState(search);
  // A layout effect cancels the timer as soon as the route changes. A stale timer would navigate
  // back to the previous route.
  useLayoutEffect(() => {
    if (typed === search) return;
    const timer = setTimeout(show, debounceMs, { search: typed });
    return () => clearTimeout(timer);
  }, [typed, query]);
  const { value } = useResource<LogSourceList>(`${workerUrl(name)}/log-sources`, 10_000);
  const sources = value?.sources ?? [];
  const address = `${workerUrl(name)}/logs`;
  const follows = search === "";
  const failures = slot || stream ? "" : "true";
  const selection = requests
    ? { requests, timestamps }
    : { slot, app, stream, failures, timestamps };
  const url = withQuery(address, {
    ...selection,
    search,
    lines: maxLines,
    follow: String(follows),
  });
  // The server follows only the instances that existed at the time of the request, so reconnect
  // when they change.
  const placements = worker?.instances.map(({ id, agent }) => `${id} ${agent}`);
  const log = useLog(url, follows, follows ? String(placements) : "");
  const lost = sources.find((source) => source.isTailOnly && source.slot === (slot ?? source.slot));
  const slots = new Set([...sources.map((source) => source.slot), ...(slot ? [slot] : [])]);
  const hasInstance = (one: string) => worker?.instances.some((instance) => instance.slot === one);
  const emptyText = follows ? `No ${requests ? "requests" : "output"} yet.` : "No matching lines.";
  return (
    <div class="logs">
      <div class="logs-bar">
        <select
          aria-label="Instance"
          value={requests ? "requests" : app ? "app" : (slot ?? "")}
          onChange={({ currentTarget: { value } }) => show(queryOfOption(value))}
        >
          {isApp && <option value="app">All processes</option>}
          <option value="">All instances</option>
          {[...slots].map((one) => (
            <option key={one} value={one}>
              {slotName(one)}
              {hasInstance(one) || one === "build" || one === "release" ? "" : " (exited)"}
            </option>
          ))}
          {worker?.spec.site && <option value="requests">Requests</option>}
        </select>
        {worker?.spec.logs.stderrApart && !requests && (
          <Choice
            label="Stream"
            options={streamLabels}
            value={stream}
            onChange={(to) => show({ stream: to })}
          />
        )}
        <SearchField value={typed} onInput={setTyped} label="Search all logs" />
        <Checkbox
          isChecked={timestamps !== ""}
          onChange={(isOn) => show({ timestamps: isOn ? "true" : "" })}
        >
          Timestamps
        </Checkbox>
        <State
          log={log}
          follows={follows}
          isRunning={slot ? hasInstance(slot) : Boolean(requests || worker?.running)}
        />
        <a class="button" href={withQuery(address, { ...selection, download: "true" })} download>
          <Icon name="download" /> <span class="roomy">Download</span>
        </a>
      </div>
      {log.problem && <Notice tone="warn">{log.problem}</Notice>}
      {lost && !requests && (
        <Notice>Agent {lost.agent} is unreachable, so only its last lines are available.</Notice>
      )}
      <LogLines
        key={url}
        name={name}
        isOfApp={!!app}
        search={search}
        hasTimestamps={timestamps !== ""}
        lines={log.lines}
        placeholder={log.state === "connecting" || log.problem ? "" : emptyText}
      />
      {worker &&
        !requests &&
        !worker.spec.logs.stderrApart &&
        !worker.spec.partOf &&
        !worker.spec.processes && (
          <p class="hint">
            To view stderr separately from stdout, run:{" "}
            <code>portal worker set {name} --stderr-apart</code>
          </p>
        )}
    </div>
  );
}

function queryOfOption(value: string): Route["query"] {
  const chosen = value === "app" || value === "requests" ? { [value]: "true" } : { slot: value };
  return { slot: "", app: "", requests: "", ...chosen };
}

function State(props: {
  readonly log: Log;
  readonly follows: boolean;
  readonly isRunning: boolean | undefined;
}) {
  const { state, lines } = props.log;
  if (props.follows) {
    if (!props.isRunning) return <Pill tone="quiet">Not live</Pill>;
    return state === "open" ? <Pill tone="good">Live</Pill> : <Pill tone="quiet">Waiting</Pill>;
  }
  if (state !== "ended") return <Pill tone="busy">Searching</Pill>;
  return (
    <Pill tone="quiet">
      {lines.length >= maxLines && "Last "}
      {formatNumberOf(lines.length, "line")}
    </Pill>
  );
}
