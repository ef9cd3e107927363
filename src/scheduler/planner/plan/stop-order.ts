// Delays the stop of a service until the workers that depend on it have stopped.
//
// Only dependents that are leaving too are waited for: those that are stopped or deleted along with
// it, and those that still have to leave a drained agent. A dependent that keeps running does not
// prevent a user from stopping the service.

import { DependencyGraph } from "../../shared/model/dependency-graph.ts";
import {
  type Allocation,
  agentOf,
  type ClusterState,
  type WorkerState,
} from "../state/cluster-state.ts";

export class StopOrder {
  readonly #cluster: ClusterState;
  #graph: DependencyGraph | undefined;
  readonly #reasons = new Map<string, string | undefined>();

  /** The cluster must not change while this object is in use. */
  constructor(cluster: ClusterState) {
    this.#cluster = cluster;
  }

  /** Returns why the instance must keep running for now, or undefined if it may stop. */
  reasonToWait(allocation: Allocation): string | undefined {
    const { worker, order, state } = allocation;
    // Dependents have no use for a job, or for an instance without a process.
    if (order?.value.spec.kind !== "service" || state?.pid === undefined) return undefined;
    if (!this.#isDrained(allocation) && !isUnwanted(this.#cluster.workers.get(worker)))
      return undefined;
    if (!this.#reasons.has(worker)) this.#reasons.set(worker, this.#findReason(worker));
    return this.#reasons.get(worker);
  }

  #findReason(name: string): string | undefined {
    const { workers, agents } = this.#cluster;
    const isMoving = !isUnwanted(workers.get(name));
    const isLeaving = (dependent: string) => {
      const worker = workers.get(dependent);
      if (!worker || worker.isUnreadable) return false;
      // An instance on a lost agent may never be reported as stopped.
      const living = [...worker.slots.values()].filter(
        (allocation) => allocation.order && agents.has(agentOf(allocation)),
      );
      return living.some((it) => isUnwanted(worker) || (isMoving && this.#isDrained(it)));
    };
    this.#graph ??= new DependencyGraph([...workers.values()].flatMap(dependenciesIn));
    const dependent = this.#graph.findDependent(name, isLeaving);
    if (dependent === undefined) return undefined;
    const what = isUnwanted(workers.get(dependent)) ? "has stopped" : "has left the drained agents";
    return `keeps running until ${dependent}, which depends on it, ${what}`;
  }

  #isDrained(allocation: Allocation): boolean {
    return this.#cluster.drains.has(agentOf(allocation));
  }
}

function isUnwanted(worker: WorkerState | undefined): boolean {
  const record = worker?.record?.value;
  return !record || record.stopped || record.spec.count === 0;
}

/** The orders are included, because they are all that remains of a deleted worker. */
function dependenciesIn({ name, record, slots }: WorkerState) {
  const specs = [record?.value.spec, ...Array.from(slots.values(), (it) => it.order?.value.spec)];
  return specs.map((spec) => ({ name, dependsOn: spec?.dependsOn ?? [] }));
}
