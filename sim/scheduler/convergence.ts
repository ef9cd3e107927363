// Checks that the scheduler has converged, which means that exactly the desired instances are
// running. The check uses the processes and the stored keys, not the planner's own view.

import { prefixes } from "../../src/scheduler/shared/model/keys.ts";
import type {
  DeploymentRecord,
  OrderRecord,
  WorkerRecord,
} from "../../src/scheduler/shared/model/records.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import { findRoutingDivergence } from "./routing.ts";
import type { SimMachine } from "./sim-machine.ts";

/** Describes the first difference from the desired state, or returns undefined if there is none. */
export function findDivergence(
  store: MemoryStore,
  machines: readonly SimMachine[],
): string | undefined {
  const read = <Value>(prefix: string): [string, Value][] =>
    store
      .read([prefix])
      .entries.map(({ key, value }) => [
        key.slice(prefix.length),
        JSON.parse(Buffer.from(value).toString()),
      ]);
  const claims = new Map(read<{ agent: string }>(prefixes.claims));
  const orders = new Map(read<OrderRecord>(prefixes.orders));
  const states = new Map(read<unknown>(prefixes.states));
  const results = new Set(read<unknown>(prefixes.results).map(([key]) => key));
  const deployments = new Map(read<DeploymentRecord>(prefixes.deployments));
  const living = machines.flatMap(({ name, processes }) =>
    processes.living.map(({ worker, slot, generation }) => ({ name, worker, slot, generation })),
  );
  if (orders.size !== claims.size) return `${claims.size} claims, but ${orders.size} orders`;
  for (const [id, { agent }] of claims) {
    if (!orders.has(`${agent}/${id}`)) return `the claim ${id} of ${agent} has no order`;
    if (id.includes("clockwork/")) continue; // These cron jobs start and exit constantly.
    const isRunning = living.some(
      ({ name, worker, slot }) => name === agent && id === `${worker}/${slot}`,
    );
    const state = JSON.stringify(states.get(`${agent}/${id}`) ?? "nothing");
    if (!isRunning)
      return `${id} is claimed by ${agent} but is not running there (reported state: ${state})`;
  }
  for (const { name, worker, slot } of living) {
    if (!orders.has(`${name}/${worker}/${slot}`))
      return `${worker}/${slot} is running on ${name} without a claim`;
  }
  for (const [name, record] of read<WorkerRecord>(prefixes.workers)) {
    const { spec, generation, sameAs, restores = [] } = record;
    if (spec.schedule) continue;
    // An update whose dependency was rolled back waits for a user, and the simulated users no
    // longer act in this phase.
    const isRolledBack = (other: string) => deployments.get(other)?.takesBack !== undefined;
    if (deployments.get(name)?.halted === "waiting" && spec.dependsOn.some(isRolledBack)) continue;
    const isCurrent = (one: number) =>
      one === generation || one === sameAs || restores.includes(one);
    const current = living.filter((one) => one.worker === name && isCurrent(one.generation));
    const all = living.filter((one) => one.worker === name);
    const done = [...results].filter((key) => {
      const [worker, slot, made] = key.split("/");
      return worker === name && Number(slot) < spec.count && isCurrent(Number(made));
    });
    const wanted = spec.count - done.length;
    if (all.length !== wanted || current.length !== wanted) {
      const counts = `${all.length} processes of ${name}, ${current.length} of them current`;
      return `found ${counts}, expected ${wanted}`;
    }
  }
  return findRoutingDivergence(store, machines);
}
