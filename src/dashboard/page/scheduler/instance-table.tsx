// The instances of a worker or an agent, with their state, resource usage and links to their logs.

import type { InstanceView } from "../../../scheduler/transfer/api.ts";
import { Pill } from "../components/pill.tsx";
import { formatBytes, formatDuration, formatPercent } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { phaseLabel, phaseTone } from "./phases.ts";
import { ReasonRow } from "./reason-row.tsx";
import { slotName } from "./slot-names.ts";
import { messageOf } from "./worker-health.ts";

interface InstanceTableProps {
  readonly instances: readonly InstanceView[];
  /** The subject of the surrounding page, which the table does not repeat in each row. */
  readonly of: "worker" | "agent";
}

export function InstanceTable({ instances, of }: InstanceTableProps) {
  return (
    <div class="table-box">
      <table class="stacked">
        <thead>
          <tr>
            <th>Instance</th>
            <th>State</th>
            {of === "worker" && <th>Agent</th>}
            <th class="number">Uptime</th>
            <th class="number">Restarts</th>
            <th class="number">CPU</th>
            <th class="number">Memory</th>
            <th>
              <span class="unseen">Logs</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {instances.map((instance) => (
            <InstanceRow key={`${instance.id} ${instance.agent}`} instance={instance} of={of} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

function InstanceRow(props: { readonly instance: InstanceView; readonly of: "worker" | "agent" }) {
  const { instance, of } = props;
  const { id, worker, slot, agent, startedAt, restarts, cpuUsed, memoryBytes, progress } = instance;
  const isAlive = startedAt !== undefined && instance.pid !== undefined;
  return (
    <>
      <tr>
        <th scope="row" class={of === "agent" ? "named" : undefined}>
          {of === "worker" ? (
            slotName(slot)
          ) : (
            <a data-row href={linkTo(["workers", worker])} title={id}>
              {id}
            </a>
          )}
        </th>
        <td data-label="State" class="state">
          <Pill tone={phaseTone(instance)}>
            {phaseLabel(instance)}
            {progress !== undefined && ` ${formatPercent(progress)}`}
          </Pill>
        </td>
        {of === "worker" && <AgentCell agent={agent} />}
        <td data-label="Uptime" class="number">
          {isAlive ? formatDuration(Date.now() - startedAt) : "–"}
        </td>
        <td data-label="Restarts" class="number">
          {restarts}
        </td>
        <td data-label="CPU" class="number">
          {isAlive ? formatPercent(cpuUsed) : "–"}
        </td>
        <td data-label="Memory" class="number">
          {isAlive ? formatBytes(memoryBytes) : "–"}
        </td>
        <td class="row-actions">
          {agent && (
            <a
              data-row={of === "worker" ? true : undefined}
              href={linkTo(["workers", worker], { tab: "logs", slot })}
              aria-label={`Logs of ${id}`}
            >
              Logs
            </a>
          )}
        </td>
      </tr>
      <ReasonRow
        columns={of === "worker" ? 8 : 7}
        reasons={[messageOf(instance, Date.now())]}
        lastLines={instance.ready ? undefined : instance.lastLines}
      />
    </>
  );
}

export function AgentCell({ agent }: { readonly agent: string | undefined }) {
  return (
    <td data-label="Agent" class="cut" title={agent}>
      {agent ? <a href={linkTo(["agents", agent])}>{agent}</a> : "–"}
    </td>
  );
}
