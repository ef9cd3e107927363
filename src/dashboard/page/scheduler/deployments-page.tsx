// The latest deployment of each worker, with rollouts in progress listed first.

import type { DeploymentView, WorkerView } from "../../../scheduler/commands/api/api.ts";
import { Header } from "../components/header.tsx";
import { Meter } from "../components/meter.tsx";
import { Empty } from "../components/notice.tsx";
import { Pill, type Tone } from "../components/pill.tsx";
import { formatAgo, formatDuration, formatRelease } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { useNow } from "../lib/timer-hooks.ts";
import { useScheduler } from "./live-scheduler.ts";
import { ReasonRow } from "./reason-row.tsx";
import { SchedulerNotice } from "./scheduler-notice.tsx";
import { currentReady, reasonsOf } from "./worker-health.ts";

type Deployed = WorkerView & { readonly deployment: DeploymentView };

const stateTones: Readonly<Record<DeploymentView["state"], Tone>> = {
  rolling: "busy",
  succeeded: "good",
  failed: "bad",
  "rolled-back": "warn",
  stopped: "quiet",
};

export function DeploymentsPage() {
  const { state, connection } = useScheduler();
  useNow();
  const deployed = [...(state?.workers.values() ?? [])]
    .filter((worker): worker is Deployed => worker.deployment !== undefined)
    .sort((a, b) => rank(a) - rank(b) || b.deployment.startedAt - a.deployment.startedAt);
  const rolling = deployed.filter(({ deployment }) => deployment.state === "rolling").length;
  return (
    <>
      <Header
        title="Deployments"
        lead={state && (rolling === 0 ? "None in progress" : `${rolling} in progress`)}
      />
      <SchedulerNotice state={state} connection={connection} />
      {state && deployed.length === 0 && (
        <Empty title="No deployments yet" command="portal worker create hello -- node hello.js">
          Changing a worker starts a deployment, which is rolled back if it fails.
        </Empty>
      )}
      {deployed.length > 0 && (
        <section class="card table-box">
          <table class="stacked">
            <thead>
              <tr>
                <th>Worker</th>
                <th class="number">Generation</th>
                <th>State</th>
                <th>Progress</th>
                <th class="number">Started</th>
                <th class="number">Duration</th>
                <th>
                  <span class="unseen">History</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {deployed.map((worker) => (
                <DeploymentRow key={worker.name} worker={worker} />
              ))}
            </tbody>
          </table>
        </section>
      )}
    </>
  );
}

function DeploymentRow({ worker }: { readonly worker: Deployed }) {
  const { name, deployment, wanted } = worker;
  const { generation, state, startedAt, progressAt, message } = deployment;
  const done = Math.min(wanted, currentReady(worker));
  const { artifact } = worker.spec;
  const isRolling = state === "rolling";
  return (
    <>
      <tr>
        <th scope="row" class="named">
          <a data-row href={linkTo(["workers", name])} title={name}>
            {name}
          </a>
          {artifact && (
            <code class="release" title={`Release ${artifact.sha256}`}>
              {formatRelease(artifact)}
            </code>
          )}
        </th>
        <td data-label="Generation" class="number">
          {generation}
        </td>
        <td data-label="State" class="state">
          <Pill tone={stateTones[state] ?? "quiet"}>{state.replace("-", " ")}</Pill>
        </td>
        <td data-label="Progress" class={isRolling ? undefined : "aside"}>
          {isRolling ? (
            <Meter
              isProgress
              share={wanted === 0 ? 1 : done / wanted}
              text={`${done} of ${wanted}`}
            />
          ) : (
            <span class="muted">–</span>
          )}
        </td>
        <td data-label="Started" class="number">
          {formatAgo(startedAt)}
        </td>
        <td data-label="Duration" class="number">
          {formatDuration((isRolling ? Date.now() : progressAt) - startedAt)}
        </td>
        <td class="row-actions">
          <a href={linkTo(["workers", name], { tab: "history" })} aria-label={`History of ${name}`}>
            History
          </a>
        </td>
      </tr>
      {state !== "succeeded" && (
        <ReasonRow
          columns={7}
          reasons={message ? [message] : reasonsOf(worker, Date.now())}
          lastLines={worker.lastWords?.lines}
        />
      )}
    </>
  );
}

function rank({ deployment: { state } }: Deployed): number {
  return state === "rolling" ? 0 : state === "failed" || state === "rolled-back" ? 1 : 2;
}
