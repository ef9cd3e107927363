// Restarts one instance without starting a new generation.
//
// A live instance restarts on its agent, when the `restarts` counter of its order increases. An
// instance that has ended is kept down by a record: a job's result or a service's setback. Deleting
// that record makes the planner place the slot again.

import { describeAllocation, isReady } from "../../planner/plan/replica-set.ts";
import {
  type Allocation,
  type ClusterState,
  readClusterState,
  type WorkerState,
} from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { type Author, maxAttempts, tooManyConflicts } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { isCurrent, type StateRecord } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { type Change, type Condition, putJson, unchangedKey } from "../../shared/store/store.ts";
import type { Goal } from "../view/wait-for-goal.ts";

interface Transaction {
  readonly conditions: readonly Condition[];
  readonly changes: readonly Change[];
}

/**
 * Requests the restart and returns its goal: a service's new process is ready, or a job has
 * succeeded. Throws a ControlError if there is nothing to restart or its agent is offline.
 */
export async function restartInstance(author: Author, name: string, slot: string): Promise<Goal> {
  const { store, by, events } = author;
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const cluster = await readClusterState(store);
    const worker = cluster.workers.get(name);
    if (!worker?.written) throw noSuchWorker(name);
    const { conditions, changes } = restartOf(cluster, worker, slot);
    const { key, modRevision } = worker.written.entry;
    const commit = await store.commit([{ key, modRevision }, ...conditions], changes);
    if (!commit.committed) continue;
    const message = `a restart of ${instanceId(name, slot)} was requested by ${by}`;
    await events.write([{ kind: "change", worker: name, slot, message }]);
    const { spec } = worker.written.value;
    return spec.kind === "job" || spec.schedule
      ? jobGoal(name, [slot], commit.revision)
      : serviceGoal(name, slot, worker.slots.get(slot)?.state);
  }
  throw tooManyConflicts(name);
}

function restartOf(cluster: ClusterState, worker: WorkerState, slot: string): Transaction {
  const { name } = worker;
  const id = instanceId(name, slot);
  const show = `\`portal worker show ${name}\` lists its instances`;
  const refuse = (why: string, hint = show) =>
    new ControlError("conflict", `Cannot restart ${id}: ${why}`, { hint });
  const record = worker.record?.value;
  if (!record)
    throw refuse("the planner ignores this worker", `\`portal worker why ${name}\` explains that`);
  if (record.stopped) {
    throw refuse("the worker is stopped", `\`portal worker start ${name}\` starts it`);
  }
  const { order, state } = worker.slots.get(slot) ?? {};
  const setback = worker.setbacks.get(slot);
  const forget = setback ? [{ delete: setback.entry.key }] : [];
  if (order) {
    if (order.value.stop) throw refuse("it is stopping");
    if (!cluster.agents.has(order.agent)) {
      const message = `Cannot restart ${id}: its agent "${order.agent}" is offline`;
      throw new ControlError("unavailable", message, { hint: show });
    }
    const { key, modRevision } = order.entry;
    const stored = jsonOf(order.entry);
    const hasEnded =
      order.value.spec.kind === "service" && (state?.isDone || state?.phase === "failed");
    const next = hasEnded ? { stop: true } : { restarts: Number(stored.restarts ?? 0) + 1 };
    return {
      conditions: [{ key, modRevision }, unchangedKey(keys.setback(name, slot), setback?.entry)],
      changes: [putJson(key, { ...stored, ...next }), ...(hasEnded ? forget : [])],
    };
  }
  const results = [...worker.results.values()].filter((result) => result.slot === slot);
  if (record.spec.schedule && results.length > 0) {
    throw refuse("that run has ended", `\`portal worker run ${name}\` starts a new one`);
  }
  const isWanted = !record.spec.schedule && /^\d+$/.test(slot) && Number(slot) < record.spec.count;
  const ended = results.filter(({ generation }) => isWanted && isCurrent(record, generation));
  const isDown =
    setback && (isWanted || setback.value.final) && isCurrent(record, setback.value.generation);
  const changes = [...(isDown ? forget : []), ...ended.map(({ key }) => ({ delete: key }))];
  if (changes.length > 0) return { conditions: [{ missing: keys.claim(name, slot) }], changes };
  if (isWanted && worker.slots.size < record.spec.count) {
    throw refuse(
      "it has not been placed on an agent",
      `\`portal worker why ${name}\` explains that`,
    );
  }
  throw new ControlError("not-found", `There is no instance ${id}`, { hint: show });
}

function serviceGoal(name: string, slot: string, before: StateRecord | undefined): Goal {
  const id = instanceId(name, slot);
  return (cluster) => {
    const allocation = activeWorker(cluster, name).slots.get(slot);
    const state = allocation?.order?.value.stop ? undefined : allocation?.state;
    if (allocation && state && runOf(state) !== runOf(before)) {
      if (isReady(allocation) || state.isDone) return undefined;
      if (state.phase === "backoff" || state.phase === "failed") throw failure(allocation);
    }
    const what = state?.phase === "starting" ? "is starting" : "has not restarted yet";
    return { text: `${id} ${what}`, workers: [name] };
  };
}

/** Identifies one start of an instance, including a start that failed and has no process. */
function runOf(state: StateRecord | undefined): string {
  return `${state?.startedAt ?? state?.pid} ${state?.restartAt}`;
}

function failure(allocation: Allocation): ControlError {
  return new ControlError("conflict", `The restart has failed: ${describeAllocation(allocation)}`, {
    hint: logsHint(allocation.worker, allocation.slot),
  });
}

/** Returns the goal that each of the slots has a successful result from after `revision`. */
export function jobGoal(name: string, slots: readonly string[], revision: number): Goal {
  const open = new Set(slots);
  return (cluster) => {
    const worker = activeWorker(cluster, name);
    for (const { slot, createRevision, succeeded, message } of worker.results.values()) {
      if (createRevision <= revision || !open.delete(slot) || succeeded) continue;
      throw new ControlError("conflict", `${instanceId(name, slot)} has failed: ${message}`, {
        hint: logsHint(name, slot),
      });
    }
    const [slot] = open;
    if (slot === undefined) return undefined;
    const id = instanceId(name, slot);
    const runs = worker.schedule?.value.runs;
    if (runs && !runs.some((run) => slots[0]?.split("-")[1] === String(run))) {
      throw new ControlError("conflict", `${id} did not finish: a later run has replaced it`);
    }
    const isBusy = [...open].some((one) => worker.slots.get(one)?.state?.pid !== undefined);
    return {
      text: `${id} ${isBusy ? "is running" : "is waiting to start"}`,
      workers: [name],
      isBusy,
    };
  };
}

function activeWorker(cluster: ClusterState, name: string): WorkerState {
  const worker = cluster.workers.get(name);
  const record = worker?.written?.value;
  if (worker && record && !record.stopped) return worker;
  throw new ControlError(
    "conflict",
    `"${name}" was ${record ? "stopped" : "deleted"} in the meantime`,
  );
}

function logsHint(name: string, slot: string): string {
  return `\`portal worker logs ${instanceId(name, slot)}\` shows its output`;
}
