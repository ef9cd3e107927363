// The list of agents, with the resource usage and instance count of each.

import { useState } from "preact/hooks";
import type { AgentView } from "../../../scheduler/commands/api/api.ts";
import { SearchField } from "../components/controls.tsx";
import { Header } from "../components/header.tsx";
import { Meter } from "../components/meter.tsx";
import { Empty } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatNumberOf } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { useScheduler } from "../scheduler/live-scheduler.ts";
import { agentTone } from "../scheduler/phases.ts";
import { ReasonRow } from "../scheduler/reason-row.tsx";
import { SchedulerNotice } from "../scheduler/scheduler-notice.tsx";

export function AgentsPage() {
  const { state, connection } = useScheduler();
  const [search, setSearch] = useState("");
  const all = [...(state?.agents.values() ?? [])];
  const agents = all
    .filter(({ name, labels = {} }) =>
      `${name} ${labelTexts(labels).join(" ")}`.toLowerCase().includes(search.toLowerCase()),
    )
    .sort((a, b) => Number(b.state === "lost") - Number(a.state === "lost"));
  return (
    <>
      <Header title="Agents" lead={state && formatNumberOf(all.length, "machine")}>
        {all.length > 0 && <SearchField value={search} onInput={setSearch} label="Name or label" />}
      </Header>
      <SchedulerNotice state={state} connection={connection} />
      {state && all.length === 0 && (
        <Empty title="No agents are registered" command="portal agent --endpoints HOST:2379">
          An agent runs workers on its machine. Start one on each machine that should run workers:
        </Empty>
      )}
      {all.length > 0 && agents.length === 0 && (
        <p class="hint">No agent name or label contains “{search}”.</p>
      )}
      {agents.length > 0 && (
        <section class="card table-box">
          <table class="stacked">
            <thead>
              <tr>
                <th>Agent</th>
                <th>State</th>
                <th class="number">Instances</th>
                <th>CPU</th>
                <th>Memory</th>
                <th>Disk</th>
                <th>Labels</th>
              </tr>
            </thead>
            <tbody>
              {agents.map((agent) => (
                <AgentRow key={agent.name} agent={agent} />
              ))}
            </tbody>
          </table>
        </section>
      )}
    </>
  );
}

function AgentRow({ agent }: { readonly agent: AgentView }) {
  const { name, state, instances, labels = {} } = agent;
  return (
    <>
      <tr class={state === "lost" ? "troubled" : undefined}>
        <th scope="row" class="cut" title={name}>
          <a data-row href={linkTo(["agents", name])}>
            {name}
          </a>
        </th>
        <td data-label="State" class="state">
          <Pill tone={agentTone(state)}>{state}</Pill>
        </td>
        <td data-label="Instances" class="number">
          {instances.length}
        </td>
        <td data-label="CPU">
          <UsageMeter used={agent.cpuUsed} of={1} />
        </td>
        <td data-label="Memory">
          <UsageMeter used={agent.memoryUsedBytes} of={agent.memoryBytes} />
        </td>
        <td data-label="Disk">
          <UsageMeter used={agent.diskUsedBytes} of={agent.diskBytes} />
        </td>
        <td data-label="Labels" class={Object.keys(labels).length > 0 ? "wide" : "aside"}>
          <Labels labels={labels} />
        </td>
      </tr>
      {state === "lost" && <ReasonRow columns={7} reasons={[lostAgentMessage(agent)]} />}
    </>
  );
}

export function lostAgentMessage({ advice }: AgentView): string {
  return (
    advice ??
    "This agent has stopped reporting. Its instances will move to other agents when its lease expires."
  );
}

export function UsageMeter(props: {
  readonly used: number | undefined;
  readonly of: number | undefined;
}) {
  const { used, of } = props;
  if (used === undefined || !of) return <span class="muted">–</span>;
  return <Meter share={used / of} />;
}

export function Labels({ labels }: { readonly labels: Readonly<Record<string, string>> }) {
  const texts = labelTexts(labels);
  return (
    <span class="labels">
      {texts.map((text) => (
        <span key={text} class="tag">
          {text}
        </span>
      ))}
    </span>
  );
}

function labelTexts(labels: Readonly<Record<string, string>>): string[] {
  return Object.entries(labels).map(([name, value]) => (value === "" ? name : `${name}=${value}`));
}
