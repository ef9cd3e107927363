// The detail page of an agent: its machine's resources, its instances and the button that drains
// it.

import { useState } from "preact/hooks";
import type { AgentView } from "../../../scheduler/commands/api/api.ts";
import type { DrainRequest } from "../../../scheduler/commands/api/operations-api.ts";
import { Confirm } from "../components/dialog.tsx";
import { Header } from "../components/header.tsx";
import { Empty, Notice, Sentence } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatAgo, formatBytes, formatDuration, formatNumberOf } from "../lib/format.ts";
import { request } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { useNow } from "../lib/timer-hooks.ts";
import { attempt, showUndoToast } from "../lib/toasts.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { InstanceTable } from "../scheduler/instance-table.tsx";
import { useScheduler } from "../scheduler/live-scheduler.ts";
import { agentTone } from "../scheduler/phases.ts";
import { SchedulerNotice } from "../scheduler/scheduler-notice.tsx";
import { UsagePlots } from "../scheduler/usage-plots.tsx";
import { Labels, lostAgentMessage, UsageMeter } from "./agents-page.tsx";

export function AgentPage({ name }: { readonly name: string }) {
  const { state, connection } = useScheduler();
  const agent = state?.agents.get(name);
  const mayDrain = usePermissions().mayWrite(`scheduler/drains/${name}`);
  useNow();
  if (!agent) {
    return (
      <>
        <Header title={name} />
        <SchedulerNotice state={state} connection={connection} />
        {state && (
          <Empty title="Agent not found">
            It may have been stopped. <a href={linkTo(["agents"])}>All agents</a>
          </Empty>
        )}
      </>
    );
  }
  return (
    <>
      <Header
        title={name}
        lead={
          <>
            <Pill tone={agentTone(agent.state)}>{agent.state}</Pill> {agent.host}
            {agent.platform && ` · ${agent.platform}`}
            {agent.reportedAt !== undefined && ` · last report ${formatAgo(agent.reportedAt)} `}
            {agent.restoreTestedAt !== undefined &&
              `· trial restore succeeded ${formatAgo(agent.restoreTestedAt)} `}
            <Labels labels={agent.labels ?? {}} />
          </>
        }
      >
        {mayDrain && <DrainButton agent={agent} />}
      </Header>
      <SchedulerNotice state={state} connection={connection} />
      {agent.drain && (
        <Notice>
          {agent.drain.by || "An unknown user"} drained this agent {formatAgo(agent.drain.since)}
          {agent.drain.reason !== "" && `: ${agent.drain.reason}`}
        </Notice>
      )}
      {agent.state === "lost" && (
        <Notice tone="bad">
          <Sentence text={lostAgentMessage(agent)} />
        </Notice>
      )}
      <Machine agent={agent} />
      <section class="card" aria-label="Instances">
        {agent.instances.length === 0 ? (
          <Empty title="No instances are running on this agent" />
        ) : (
          <InstanceTable instances={agent.instances} of="agent" />
        )}
      </section>
      {agent.state !== "lost" && <UsagePlots of="agents" name={name} cores={agent.cpus} />}
    </>
  );
}

function Machine({ agent }: { readonly agent: AgentView }) {
  const { cpus, memoryBytes, diskBytes, load, startedAt } = agent;
  if (cpus === undefined) return null;
  const facts = [
    ["CPU", <UsageMeter used={agent.cpuUsed} of={1} />, formatNumberOf(cpus, "core")],
    [
      "Memory",
      <UsageMeter used={agent.memoryUsedBytes} of={memoryBytes} />,
      `of ${formatBytes(memoryBytes ?? 0)}`,
    ],
    [
      "Disk",
      <UsageMeter used={agent.diskUsedBytes} of={diskBytes} />,
      `of ${formatBytes(diskBytes ?? 0)}`,
    ],
    ["Load", load?.map((value) => value.toFixed(2)).join("  "), "1, 5, 15 minutes"],
    [
      "Reserved",
      `${Number(agent.reservedCpu.toFixed(2))} ${agent.reservedCpu === 1 ? "core" : "cores"}`,
      formatBytes(agent.reservedMemoryBytes),
    ],
    ["Agent", agent.version, startedAt && `up ${formatDuration(Date.now() - startedAt)}`],
  ] as const;
  return (
    <dl class="card facts machine">
      {facts.map(([title, value, more]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd>{value}</dd>
          <dd class="muted">{more}</dd>
        </div>
      ))}
    </dl>
  );
}

function DrainButton({ agent }: { readonly agent: AgentView }) {
  const [isConfirming, setConfirming] = useState(false);
  const { name, instances } = agent;
  const drain = (body: DrainRequest, done: string) =>
    attempt(async () => {
      const address = `/manage/agents/${encodeURIComponent(name)}/drain`;
      await request("POST", address, body);
      const back = { off: !body.off, reason: agent.drain?.reason };
      const undone = body.off ? `Draining ${name} again` : `${name} accepts instances again`;
      showUndoToast(done, undone, () => request("POST", address, back), address);
    });
  if (agent.drain) {
    return (
      <button
        type="button"
        class="primary"
        onClick={() => drain({ off: true }, `${name} accepts instances again`)}
      >
        Undrain
      </button>
    );
  }
  return (
    <>
      <button type="button" onClick={() => setConfirming(true)}>
        Drain
      </button>
      {isConfirming && (
        <Confirm
          title={`Drain ${name}?`}
          action="Drain"
          onConfirm={() => drain({ reason: "requested from the dashboard" }, `Draining ${name}`)}
          onClose={() => setConfirming(false)}
        >
          <p>
            {formatNumberOf(instances.length, "instance")} will move to other agents. This agent
            will receive no new instances until you undrain it.
          </p>
        </Confirm>
      )}
    </>
  );
}
