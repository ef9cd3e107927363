// Groups a worker's current instances by what the plan must do with them.

import { keys } from "../../shared/model/keys.ts";
import { appOf, instanceId, releaseSlot } from "../../shared/model/names.ts";
import { isCurrent, type LastWords, type WorkerRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { putJson, unchangedKey } from "../../shared/store/store.ts";
import type { Allocation, Result, WorkerState } from "../state/cluster-state.ts";
import { type Exit, exitsOf } from "./exits.ts";
import { awaitsReplacement, reasonToKeepClaims } from "./lost-agents.ts";
import type { PlanBuilder } from "./plan-builder.ts";

export interface ReplicaSet {
  readonly worker: WorkerState;
  readonly record: WorkerRecord;
  /** The specification for orders. */
  readonly spec: WorkerSpec;
  /** The workers that have been derived from this one, if it is the main worker of an app. */
  readonly processes: ReplicaSet[];
  /** Whether no instances are wanted, neither of this worker nor of its app's other processes. */
  isOff: boolean;
  /** Instances of the current generation on agents that are not drained. */
  fresh: Allocation[];
  /** Instances to replace, because they have an older generation or must leave their agent. */
  stale: Allocation[];
  /** Slots of the current generation that stay down. They are in neither `fresh` nor `stale`. */
  exits: Exit[];
  /**
   * Number of desired slots that will have an instance soon, because this plan places them or they
   * only have to wait.
   */
  pending: number;
  /** Number of desired slots that no agent can take. */
  unplaced: number;
  /** Whether the worker is waiting for a dependency or for its release command. */
  isWaiting: boolean;
  /** Why the release command of the newest generation has failed, if it has. */
  releaseFailure?: string;
  /** Why an agent has given up an instance of the newest generation, if one has. */
  failure: string | undefined;
}

/**
 * Returns the worker's instances that are neither stopping nor lost. Also registers reservations
 * and releases the slots of lost agents.
 */
export function collectInstances(builder: PlanBuilder, worker: WorkerState): Allocation[] {
  const living: Allocation[] = [];
  for (const allocation of worker.slots.values()) {
    const machine = builder.machineOf(allocation);
    // Only a state key is left, and it expires with its lease.
    if (!allocation.claim && !allocation.order) continue;
    if (!machine) releaseLost(builder, worker, allocation);
    else if (!allocation.order) stopUnordered(builder, worker, allocation);
    else {
      builder.reserveExisting(machine, allocation);
      if (!allocation.claim) builder.stop(allocation, "its claim was deleted");
      if (!builder.isStopping(allocation)) living.push(allocation);
    }
  }
  return living;
}

export function replicaSetOf(
  builder: PlanBuilder,
  worker: WorkerState,
  record: WorkerRecord,
  living: readonly Allocation[],
): ReplicaSet {
  const fresh: Allocation[] = [];
  const stale: Allocation[] = [];
  const exits = exitsOf(worker, record);
  const exited = new Set(exits.map(({ slot }) => slot));
  for (const allocation of living) {
    if (exited.has(allocation.slot) || allocation.slot === releaseSlot) continue;
    const isWanted = isCurrent(record, allocation.order?.value.generation);
    const isDrained = builder.machineOf(allocation)?.isDrained ?? false;
    (isWanted && !isDrained && !allocation.order?.value.move ? fresh : stale).push(allocation);
  }
  // A scheduled worker always runs as a job, so that each run produces a result.
  let spec: WorkerSpec = record.spec.schedule ? { ...record.spec, kind: "job" } : record.spec;
  // Only apps are compressed by default, so workers from earlier releases respond as before.
  if (spec.site?.domains && (spec.processes || spec.partOf))
    spec = { ...spec, site: { compress: true, ...spec.site } };
  // Agents have no use for `processes`, and every order would hold a copy.
  if (spec.processes) spec = { ...spec, processes: undefined };
  if (builder.cluster.marks.has(appOf(worker.name))) spec = { ...spec, isolated: true };
  const isOff = record.stopped || spec.count === 0;
  const none = { pending: 0, unplaced: 0, isWaiting: false, failure: undefined };
  return { worker, record, spec, processes: [], isOff, fresh, stale, exits, ...none };
}

/**
 * Returns a job's results of the current generation by slot, without those of slots beyond its
 * count.
 */
export function currentResults(worker: WorkerState, record: WorkerRecord): Map<string, Result> {
  const results = new Map<string, Result>();
  for (const result of worker.results.values()) {
    if (result.slot === releaseSlot) continue;
    if (!isCurrent(record, result.generation) || Number(result.slot) >= record.spec.count) continue;
    const other = results.get(result.slot);
    if (!other || other.generation < result.generation) results.set(result.slot, result);
  }
  return results;
}

/**
 * Returns the second at which a schedule's run was due. "at-1767225600-2" is an instance of the run
 * 1767225600.
 */
export function runOf(slot: string): number {
  return Number(slot.split("-")[1]);
}

/** Whether the agent reports the instance as ready in the generation of its order. */
export function isReady({ state, order }: Allocation): boolean {
  return state?.ready === true && state.generation === order?.value.generation;
}

/** Whether the instance is ready and does not seem to be frozen. */
export function isResponsive(allocation: Allocation): boolean {
  return isReady(allocation) && allocation.state?.suspicion === undefined;
}

/** Whether an instance still waits on its agent for its first process. */
export function isUnstarted(state: {
  readonly phase: string;
  readonly pid?: number | undefined;
  readonly startedAt?: number | undefined;
  readonly restarts: number;
}): boolean {
  const { phase, pid, startedAt, restarts } = state;
  return phase === "starting" && pid === undefined && startedAt === undefined && restarts === 0;
}

/** Describes an instance's state, for example "demo/0 on agent a: exited with code 1". */
export function describeAllocation({ worker, slot, state }: Allocation): string {
  const where = state ? ` on agent ${state.agent}` : "";
  const what =
    state?.suspicion || state?.message || state?.phase || "no state has been reported yet";
  return `${instanceId(worker, slot)}${where}: ${what}`;
}

/**
 * Returns the last log lines of an instance of this generation that failed recently, or that was
 * given up and has no ready successor.
 */
export function lastWordsIn(worker: WorkerState, generation: number): LastWords | undefined {
  const lines = worker.results.get(keys.result(worker.name, releaseSlot, generation))?.lastLines;
  if (lines) return { instance: instanceId(worker.name, releaseSlot), lines };
  for (const { slot, state } of worker.slots.values()) {
    if ((state?.refusal ?? state)?.generation !== generation || !state?.lastLines) continue;
    return { instance: instanceId(worker.name, slot), lines: state.lastLines };
  }
  for (const [slot, { value }] of worker.setbacks) {
    if (value.generation !== generation || worker.slots.get(slot)?.state?.ready) continue;
    if (value.lastLines) return { instance: instanceId(worker.name, slot), lines: value.lastLines };
  }
  return undefined;
}

/**
 * Whether the instance has been ready for `healthyMs`. If it only needs more time, schedules
 * another plan for then.
 */
export function isHealthy(
  builder: PlanBuilder,
  allocation: Allocation,
  healthyMs: number,
): boolean {
  if (!isResponsive(allocation) || allocation.readySeenMs === undefined) return false;
  if (allocation.state?.isUnconfirmed) return false;
  const healthyAtMs = allocation.readySeenMs + healthyMs;
  if (healthyAtMs <= builder.now.ms) return true;
  builder.wakeAt(healthyAtMs);
  return false;
}

/**
 * Releases the slot of an agent whose key is gone. Its workers with `whenCutOff: stop` are dead by
 * then (see lease/lease-watchdog.ts). The transaction verifies that the key is still missing.
 */
function releaseLost(builder: PlanBuilder, of: WorkerState, allocation: Allocation): void {
  const { claim, order, worker, slot } = allocation;
  const agent = claim?.value.agent ?? order?.agent ?? "";
  const kept = claim ?? order;
  if (!kept) return;
  const why = awaitsReplacement(builder, of, allocation)
    ? "which is lost; the instance may keep serving until its replacement is ready"
    : reasonToKeepClaims(builder, of, agent);
  if (why !== undefined) {
    builder.wakeAt(builder.now.ms + lostAgentPollMs);
    builder.addSlotReason(worker, slot, `was on agent ${agent}, ${why}`);
    return;
  }
  const { key, modRevision } = kept.entry;
  const isWanted = of.record?.value.stopped === false && !order?.value.stop;
  // A scheduled run that has begun must not start again. See assignment/first-start.ts.
  const generation = isWanted && claim?.value.isStarted ? order?.value.generation : undefined;
  const message = "was lost with its agent, and is not started again";
  const result = {
    worker,
    slot,
    generation,
    agent,
    succeeded: false,
    message,
    endedAt: Math.round(builder.now.wallMs),
  };
  builder.addAction({
    conditions: [{ missing: keys.agent(agent) }, { key, modRevision }],
    changes: [
      { delete: key },
      ...(generation ? [putJson(keys.result(worker, slot, generation), result)] : []),
      ...(claim && order?.agent === agent ? [{ delete: order.entry.key }] : []),
    ],
    event: {
      kind: "lost",
      worker,
      agent,
      slot,
      message: `${instanceId(worker, slot)} was lost with agent ${agent}${isWanted && !generation ? " and will be rescheduled" : ""}`,
    },
  });
  builder.addSlotReason(worker, slot, `was on agent ${agent}, which is lost`);
}

const lostAgentPollMs = 2_000;

/**
 * Handles a claim whose order was deleted or corrupted by hand. It writes a stop order, so that the
 * agent kills any remaining process and then releases the claim.
 */
function stopUnordered(builder: PlanBuilder, worker: WorkerState, allocation: Allocation): void {
  const { claim, slot } = allocation;
  if (!claim) return;
  const { agent } = claim.value;
  const { key, createRevision } = claim.entry;
  const spec = worker.record?.value.spec ?? { name: worker.name, run: { command: ["true"] } };
  const generation = worker.record?.value.generation ?? 1;
  const order = { worker: worker.name, slot, spec, generation, stop: true, restarts: 0 };
  const orderKey = keys.order(agent, worker.name, slot);
  const broken = allocation.corruptOrder?.key === orderKey ? allocation.corruptOrder : undefined;
  builder.addAction({
    conditions: [{ key, createRevision }, unchangedKey(orderKey, broken)],
    changes: [putJson(orderKey, order)],
  });
}
