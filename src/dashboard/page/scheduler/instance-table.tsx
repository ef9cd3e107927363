// The instances of a worker or an agent, with their state, release, ports, usage and actions.

import { useState } from "preact/hooks";
import type { InstanceView } from "../../../scheduler/commands/api/api.ts";
import { Confirm } from "../components/dialog.tsx";
import { Pill } from "../components/pill.tsx";
import { formatBytes, formatDuration, formatPercent } from "../lib/format.ts";
import { request } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { workerUrl } from "./change-worker.ts";
import { phaseLabel, phaseTone } from "./phases.ts";
import { ReasonRow } from "./reason-row.tsx";
import { slotName } from "./slot-names.ts";
import { messageOf } from "./worker-health.ts";

interface InstanceTableProps {
  readonly instances: readonly InstanceView[];
  /** The subject of the surrounding page, which the table does not repeat in each row. */
  readonly of: "worker" | "agent";
}

interface InstanceRowProps extends Pick<InstanceTableProps, "of"> {
  readonly instance: InstanceView;
  readonly showsPorts: boolean;
  /** Undefined if the user may not change the worker. */
  readonly onRestart: (() => void) | undefined;
}

export function InstanceTable({ instances, of }: InstanceTableProps) {
  const permissions = usePermissions();
  const [target, setTarget] = useState<InstanceView>();
  const showsPorts = instances.some(({ ports }) => ports !== undefined);
  const mayChange = ({ worker }: InstanceView) =>
    permissions.mayWrite(`scheduler/workers/${worker}`);
  return (
    <div class="table-box">
      <table class="stacked instances">
        <thead>
          <tr>
            <th>Instance</th>
            <th>State</th>
            {of === "worker" && <th>Agent</th>}
            {showsPorts && <th>Ports</th>}
            <th class="number">Uptime</th>
            <th class="number">Restarts</th>
            <th class="number">CPU</th>
            <th class="number">Memory</th>
            <th>
              <span class="unseen">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {instances.map((instance) => (
            <InstanceRow
              key={`${instance.id} ${instance.agent}`}
              instance={instance}
              of={of}
              showsPorts={showsPorts}
              onRestart={mayChange(instance) ? () => setTarget(instance) : undefined}
            />
          ))}
        </tbody>
      </table>
      {target && <ConfirmRestart instance={target} onClose={() => setTarget(undefined)} />}
    </div>
  );
}

function InstanceRow({ instance, of, showsPorts, onRestart }: InstanceRowProps) {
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
          {instance.release && (
            <code class="release" title="Release">
              {instance.release}
            </code>
          )}
        </th>
        <td data-label="State" class="state">
          <Pill tone={phaseTone(instance)}>
            {phaseLabel(instance)}
            {progress !== undefined && ` ${formatPercent(progress)}`}
          </Pill>
        </td>
        {of === "worker" && <AgentCell agent={agent} />}
        {showsPorts && <PortsCell instance={instance} />}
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
          {onRestart && isRestartable(instance) && (
            <button type="button" class="link" aria-label={`Restart ${id}`} onClick={onRestart}>
              Restart
            </button>
          )}{" "}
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
        columns={7 + Number(of === "worker") + Number(showsPorts)}
        reasons={[messageOf(instance, Date.now())]}
        lastLines={instance.ready ? undefined : instance.lastLines}
      />
    </>
  );
}

function PortsCell({ instance: { ports = {}, host } }: { readonly instance: InstanceView }) {
  const named = Object.entries(ports);
  return (
    <td data-label="Ports" class="ports" title={host && `Reachable at ${host}`}>
      {named.length === 0 && "–"}
      <div>
        {named.map(([name, port]) => (
          <div key={name}>
            <span class="muted">{name}</span> {port}
          </div>
        ))}
      </div>
    </td>
  );
}

export function AgentCell({ agent }: { readonly agent: string | undefined }) {
  return (
    <td data-label="Agent" class="cut" title={agent}>
      {agent ? <a href={linkTo(["agents", agent])}>{agent}</a> : "–"}
    </td>
  );
}

interface ConfirmRestartProps {
  readonly instance: InstanceView;
  readonly onClose: () => void;
}

/** The dialog that confirms and requests the restart of one instance. */
function ConfirmRestart({ instance: { id, worker, slot }, onClose }: ConfirmRestartProps) {
  const restart = () =>
    attempt(async () => {
      await request("POST", `${workerUrl(worker)}/instances/${slot}/restart`, {});
      showToast(`Restarting ${id}`);
    });
  return (
    <Confirm title={`Restart ${id}?`} action="Restart" onConfirm={restart} onClose={onClose}>
      <p>This instance is unavailable while it restarts. Other instances are not affected.</p>
    </Confirm>
  );
}

/** Whether the instance has a process to restart, or has ended and can be started again. */
function isRestartable({ phase, isDone }: InstanceView): boolean {
  return isDone === true || ["starting", "running", "backoff", "failed"].includes(phase);
}
