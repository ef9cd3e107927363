// Checks that the views which users see agree with the simulated processes, once the cluster has
// converged. The expected values come from the processes and the stored results, not from reports.

import type { WorkerStatus, WorkerView } from "../../src/scheduler/commands/api/api.ts";
import { agentViews } from "../../src/scheduler/commands/view/agent-view.ts";
import { workerViews } from "../../src/scheduler/commands/view/worker-view.ts";
import {
  clusterStateOf,
  clusterStatePrefixes,
} from "../../src/scheduler/planner/state/cluster-state.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { SimMachine } from "./sim-machine.ts";

/** Describes the first report that is false, or returns undefined if there is none. */
export function findFalseReport(
  store: MemoryStore,
  machines: readonly SimMachine[],
): string | undefined {
  const now = store.clock.wallNow();
  const cluster = clusterStateOf(store.read(clusterStatePrefixes).entries, now);
  const living = machines.flatMap(({ name, processes }) =>
    processes.living.map((process) => ({ ...process, agent: name })),
  );
  for (const view of workerViews(cluster, now)) {
    const { name, status, spec, deployment, instances } = view;
    const own = living.filter(({ worker }) => worker === name);
    const [real, reported] = [own, instances.filter(({ pid }) => pid !== undefined)].map((list) =>
      list
        .map((it) => `${it.slot}@${it.agent} pid ${it.pid} generation ${it.generation}`)
        .sort()
        .join(),
    );
    if (real !== reported) return `${name} runs as [${real}], but is reported as [${reported}]`;
    if (view.running !== own.length || view.ready !== own.length) {
      return `${name} has ${own.length} processes, but ${view.running} running and ${view.ready} ready are reported`;
    }
    // An update whose dependency was rolled back waits for a user, and must say so.
    if (deployment?.halted === "waiting" && view.problems.length > 0) continue;
    if (!trueStatuses(view, own.length).includes(status)) {
      return `${name} has ${own.length} of ${spec.count} processes, but is reported as ${status}: ${view.problems}`;
    }
    if (
      deployment?.state === "rolling" ||
      (deployment?.state === "failed" && status === "running")
    ) {
      return `${name} has converged, but its deployment is reported as ${deployment.state}`;
    }
  }
  const agents = agentViews(cluster).map((it) => `${it.name} ${it.state} ${it.instances.length}`);
  const real = machines.map(({ name, processes }) => `${name} ready ${processes.living.length}`);
  return `${agents}` === `${real}`
    ? undefined
    : `the agents are [${real}], but are reported as [${agents}]`;
}

function trueStatuses(
  { spec, runs = [], generation }: WorkerView,
  processes: number,
): WorkerStatus[] {
  if (spec.count === 0) return ["stopped"];
  // A simulated run often outlasts the next ones, which degrades its schedule.
  if (spec.schedule) return processes > 0 ? ["running", "degraded"] : ["scheduled"];
  if (spec.kind === "service") return ["running"];
  const hasFailed = runs.some(
    (run) =>
      run.state === "failed" && run.generation === generation && Number(run.slot) < spec.count,
  );
  if (processes > 0) return [hasFailed ? "degraded" : "running"];
  return [hasFailed ? "failed" : "done"];
}
