// The overview tab of a worker: its main settings, and its instances or runs.

import type { ComponentChildren } from "preact";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { Empty } from "../components/notice.tsx";
import { formatAgo, formatBytes, formatDate, formatPercent, formatRelease } from "../lib/format.ts";
import { InstanceTable } from "../scheduler/instance-table.tsx";
import { RunTable } from "./run-table.tsx";

export function WorkerOverview({ worker }: { readonly worker: WorkerView }) {
  const { name, instances, runs = [], stopped, spec } = worker;
  return (
    <>
      <Facts worker={worker} />
      {runs.length > 0 && <RunTable name={name} runs={runs} />}
      {runs.length === 0 && instances.length > 0 && (
        <InstanceTable instances={instances} of="worker" />
      )}
      {runs.length + instances.length === 0 && (
        <Empty title={spec.schedule ? "No runs yet" : "No instances"}>
          {stopped && "This worker is stopped. Its output is still available under Logs."}
        </Empty>
      )}
    </>
  );
}

function Facts({ worker }: { readonly worker: WorkerView }) {
  const { spec, nextRunAt, generation, changedAt, changedBy } = worker;
  const { run, artifact, directory, user, schedule, resources, dependsOn } = spec;
  const facts = {
    Command: <code title={commandOf(run)}>{commandOf(run)}</code>,
    Address: (spec.expose || spec.site) && <Addresses worker={worker} />,
    Release: artifact && <code title={artifact.sha256}>{formatRelease(artifact)}</code>,
    Source: artifact?.url && <code>{artifact.url.split("?")[0]}</code>,
    Directory: directory && <code>{directory}</code>,
    User: user,
    "Processes per instance": "command" in run && run.cluster?.processes,
    "Threads per instance": "module" in run && run.threadCount,
    Schedule: schedule && (
      <code>
        {schedule.cron} ({schedule.timeZone})
      </code>
    ),
    "Next run": nextRunAt && formatDate(nextRunAt),
    "CPU limit": resources.cpuMax && formatPercent(resources.cpuMax),
    "Memory limit": resources.memoryBytesMax && formatBytes(resources.memoryBytesMax),
    "Depends on": dependsOn.join(", "),
    Generation: generation,
    Changed: changedAt > 0 && `${formatAgo(changedAt)}${changedBy && ` by ${changedBy}`}`,
  };
  return <FactList facts={facts} />;
}

/** Lists the facts that have a value. */
export function FactList({ facts }: { readonly facts: Record<string, ComponentChildren> }) {
  return (
    <dl class="facts worker-facts">
      {Object.entries(facts)
        .filter(([, value]) => value)
        .map(([title, value]) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

/** Shows each stable address with the agents that listen on it. Failures are listed as problems. */
function Addresses({ worker: { addresses = [], spec } }: { readonly worker: WorkerView }) {
  const listeners = new Map<string, string[]>();
  for (const { address, url = address, agent, state } of addresses) {
    if (state === "listening") listeners.set(url, [...(listeners.get(url) ?? []), agent]);
  }
  const wanted = spec.site?.domains?.[0] ?? `port ${spec.expose?.port}`;
  if (listeners.size === 0) return <span class="muted">No agent listens on {wanted}</span>;
  return (
    <>
      {[...listeners].map(([address, agents]) => (
        <div key={address}>
          <code>{address}</code>{" "}
          <span class="muted" title={agents.join(", ")}>
            on {agents.length > 1 ? `${agents.length} agents` : agents[0]}
          </span>
        </div>
      ))}
    </>
  );
}

function commandOf(run: WorkerView["spec"]["run"]): string {
  if ("shell" in run) return run.shell;
  const words = "command" in run ? run.command : [run.module, ...run.arguments];
  return words.map((word) => (/^[^\s"']+$/.test(word) ? word : JSON.stringify(word))).join(" ");
}
