// Plans services. It keeps the desired number of instances in the lowest slots. An instance that
// its agent has given up is rescheduled with exponential backoff, unless its restart policy keeps
// it down (see exits.ts). Instances of older generations and instances on drained agents are
// replaced gradually.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import { buildFailure } from "../../shared/model/commands.ts";
import { servesUntilReplaced } from "../../shared/model/cut-off-policy.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId, releaseSlot } from "../../shared/model/names.ts";
import { stableAddress } from "../../shared/model/ports.ts";
import { isCurrent, type SetbackRecord } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson } from "../../shared/store/store.ts";
import { type Allocation, agentOf } from "../state/cluster-state.ts";
import { resourceRequestOf } from "../state/order-facts.ts";
import { findOutage } from "./addresses.ts";
import { type Exit, recordExits } from "./exits.ts";
import { awaitsReplacement } from "./lost-agents.ts";
import { cancelImpossibleMoves } from "./moves.ts";
import {
  explainMark,
  type PendingPlacement,
  type PendingPlacements,
  placementRequestOf,
  preempt,
} from "./pending-placements.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { describeAllocation, isHealthy, isResponsive, type ReplicaSet } from "./replica-set.ts";
import { awaitsPredecessor, startsFirst } from "./single-instance.ts";

/**
 * Delay before an instance that its agent has given up is rescheduled. It doubles with each
 * consecutive failure.
 */
const setbackDelay = { initialMs: 10_000, maxMs: 600_000 } as const;
/** The rescheduling backoff is reset after an instance has been ready for this long. */
const recoveredMs = 600_000;

export function slotNumber({ slot }: { readonly slot: string }): number {
  return Number(slot);
}

export function* numberedSlots(from: number, count: number): Generator<string> {
  for (let number = from; number < from + count; number++) yield String(number);
}

export function desiredCount({ record, spec }: ReplicaSet): number {
  return record.stopped ? 0 : spec.count;
}

/** Stops failed and surplus instances, and returns the slots that need placement. */
export function planService(builder: PlanBuilder, replicaSet: ReplicaSet): PendingPlacements {
  stopFailed(builder, replicaSet);
  cancelImpossibleMoves(builder, replicaSet);
  stopSurplus(builder, replicaSet);
  recordExits(builder, replicaSet.worker, replicaSet.exits);
  if (replicaSet.isWaiting) return { replicaSet, slots: [] };
  const { fresh, stale, exits } = replicaSet;
  let missing = desiredCount(replicaSet) - fresh.length - stale.length - exits.length;
  if (startsFirst(replicaSet) && stale.length > 0) missing += allowedSurge(builder, replicaSet);
  if (missing <= 0) return { replicaSet, slots: [] };
  if (!awaitsPredecessor(builder, replicaSet)) return freeSlots(builder, replicaSet, missing);
  replicaSet.pending += missing;
  return { replicaSet, slots: [] };
}

/** Lists the instances of the newest generation that have failed and stay down. */
export function failedExits({ exits, record }: ReplicaSet): Exit[] {
  return exits.filter(
    ({ succeeded, generation }) => !succeeded && generation === record.generation,
  );
}

/**
 * Counts the new instances that are not healthy. One that has failed and stays down halts an
 * update, but it does not keep the other instances of its generation from leaving a drained agent.
 */
function countUnhealthy(builder: PlanBuilder, replicaSet: ReplicaSet): number {
  const { fresh, stale, spec, record } = replicaSet;
  const isUpdate = stale.some(({ order }) => !isCurrent(record, order?.value.generation));
  // New instances serve no client while their stable address cannot be opened.
  const isClosed = isUpdate && findOutage(builder.cluster, spec.name, stableAddress(spec));
  const starting = fresh.filter(
    (allocation) => isClosed || !isHealthy(builder, allocation, spec.update.healthyMs),
  );
  return starting.length + (isUpdate ? failedExits(replicaSet).length : 0);
}

/**
 * Returns the lowest free slots. A slot that is still stopping or in backoff counts towards
 * `missing`, but is not returned.
 */
function freeSlots(
  builder: PlanBuilder,
  replicaSet: ReplicaSet,
  missing: number,
): PendingPlacements {
  const { fresh, stale, exits, worker } = replicaSet;
  const taken = new Set([...fresh, ...stale, ...exits].map(({ slot }) => slot));
  const wanted = desiredCount(replicaSet);
  const placements: PendingPlacement[] = [];
  // Slots beyond the last one that has a record are all free, so they need not be visited.
  const unvisited = new Set([...worker.slots.keys(), ...worker.setbacks.keys()]);
  unvisited.delete(releaseSlot);
  let number = 0;
  for (; missing > 0 && unvisited.size > 0; number++) {
    const slot = String(number);
    unvisited.delete(slot);
    if (taken.has(slot)) continue;
    const holder = worker.slots.get(slot);
    if (holder && awaitsReplacement(builder, worker, holder)) continue;
    const isOccupied = holder?.claim ?? holder?.order;
    // A surge instance can use any free slot. A regular slot waits until its previous instance has
    // stopped.
    if (isOccupied && number >= wanted) continue;
    missing--;
    const setback = setbackOf(replicaSet, slot);
    const readyAtMs = setback ? setback.seenMs + reschedulingDelayMs(replicaSet, setback.value) : 0;
    if (isOccupied) {
      replicaSet.pending++;
    } else if (hasFailedBuild(replicaSet, slot)) {
      replicaSet.pending++;
      builder.addSlotReason(worker.name, slot, "could not be built; deploy again to retry");
    } else if (setback && readyAtMs > builder.now.ms) {
      replicaSet.pending++;
      builder.wakeAt(readyAtMs);
      const seconds = Math.ceil((readyAtMs - builder.now.ms) / 1000);
      const { agent, message } = setback.value;
      const why = `it failed on agent ${agent}${message && ` (${message})`}`;
      builder.addSlotReason(worker.name, slot, `will be rescheduled within ${seconds} s: ${why}`);
    } else {
      placements.push({ slot, avoid: setback?.value.agent });
    }
  }
  function* slots() {
    yield* placements;
    for (const slot of numberedSlots(number, missing)) yield { slot };
  }
  return { replicaSet, slots: slots(), count: placements.length + missing };
}

function stopSurplus(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { fresh, exits, spec, worker } = replicaSet;
  const wanted = desiredCount(replicaSet);
  const why = replicaSet.record.stopped ? "the worker is stopped" : "the worker was scaled down";
  const isStartFirst = startsFirst(replicaSet);
  // With `start-first`, an old instance stays until its replacement is healthy.
  const replaced =
    fresh.length + exits.length - (isStartFirst ? countUnhealthy(builder, replicaSet) : 0);
  const staying = Math.max(0, wanted - replaced);
  if (replicaSet.stale.length > staying) {
    const sorted = sortForKeeping(replicaSet);
    const reason = wanted > 0 && isStartFirst ? "its replacement is healthy" : why;
    for (const allocation of sorted.slice(staying)) builder.stop(allocation, reason);
    replicaSet.stale = sorted.slice(0, staying);
  }
  if (fresh.length + exits.length <= wanted) return;
  const current = [...fresh, ...exits].sort((a, b) => slotNumber(a) - slotNumber(b));
  // When a lost agent returns, its instance is older than the replacement, but not yet reported.
  const rankOf = ({ slot }: Allocation | Exit) => {
    const it = worker.slots.get(slot);
    return it && isResponsive(it)
      ? 0
      : (it?.claim?.entry.createRevision ?? Number.MAX_SAFE_INTEGER);
  };
  if (servesUntilReplaced(spec)) current.sort((a, b) => rankOf(a) - rankOf(b));
  const surplus = new Set(current.slice(wanted).map(({ slot }) => slot));
  for (const slot of surplus) {
    const allocation = worker.slots.get(slot);
    if (allocation) builder.stop(allocation, why);
  }
  replicaSet.fresh = fresh.filter(({ slot }) => !surplus.has(slot));
  replicaSet.exits = exits.filter(({ slot }) => !surplus.has(slot));
}

/**
 * Sorts the stale instances so that those to stop come last. In a `start-first` update, these are
 * the ones on the agents with the most instances, so that the service stays spread throughout.
 */
function sortForKeeping({ fresh, stale, spec }: ReplicaSet): Allocation[] {
  stale.sort((a, b) => rank(a) - rank(b));
  if (spec.update.order !== "start-first" || spec.placement.strategy !== "spread") return stale;
  const counts = new Map<string, number>();
  const positions = new Map<Allocation, number>();
  for (const allocation of [...fresh, ...stale].filter(isResponsive)) {
    const position = (counts.get(agentOf(allocation)) ?? 0) + 1;
    counts.set(agentOf(allocation), position);
    positions.set(allocation, position);
  }
  const positionOf = (allocation: Allocation) => positions.get(allocation) ?? positions.size + 1;
  return stale.sort((a, b) => positionOf(a) - positionOf(b));
}

/** Ranks instances for keeping. Ready instances come first, then lower slots. */
function rank(allocation: Allocation): number {
  return (isResponsive(allocation) ? 0 : 1_000_000) + slotNumber(allocation);
}

/** Returns how many replacements may start now beside the instances that they replace. */
function allowedSurge(builder: PlanBuilder, replicaSet: ReplicaSet): number {
  // The generation may be about to be rolled back, so do not start it in another slot.
  if (replicaSet.failure !== undefined) return 0;
  const allowed = replicaSet.spec.update.maxParallel - countUnhealthy(builder, replicaSet);
  return Math.max(0, Math.min(allowed, replicaSet.stale.length));
}

/**
 * Stops the instances that their agents have given up, so that they are rescheduled. Also clears
 * the setbacks of recovered instances.
 */
function stopFailed(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { worker, record } = replicaSet;
  for (const group of [replicaSet.fresh, replicaSet.stale]) {
    for (const allocation of [...group]) {
      const { state, order, slot } = allocation;
      const setback = worker.setbacks.get(slot);
      if (setback && !setback.value.final && isHealthy(builder, allocation, recoveredMs)) {
        builder.deleteEntry(setback.entry);
      }
      if (state?.phase !== "failed" || state.generation !== order?.value.generation) continue;
      const next: SetbackRecord = {
        generation: record.generation,
        count: (setbackOf(replicaSet, slot)?.value.count ?? 0) + 1,
        agent: state.agent,
        at: Math.floor(builder.now.wallMs),
        message: state.message.slice(0, 500),
        lastLines: state.lastLines,
      };
      if (state.generation === record.generation)
        replicaSet.failure ??= describeAllocation(allocation);
      const put = putJson(keys.setback(worker.name, slot), next);
      // The failure of an older generation must not delay the start of the current one.
      const changes = isCurrent(record, state.generation) ? [put] : [];
      const message = `${describeAllocation(allocation)}; the agent has given it up`;
      const alert = builder.alert({
        kind: "instance-failed",
        worker: worker.name,
        agent: state.agent,
        slot,
        message,
      });
      // A site is rescheduled without backoff, so its repeated failures would flood the webhook.
      const isOpen = builder.cluster.openAlerts.has(
        keys.openAlert("instance-failed", worker.name, slot),
      );
      const isRepeated = record.spec.site && next.count > 1 && isOpen;
      builder.stop(
        allocation,
        `it has failed on that agent${state.message && `: ${state.message}`}`,
        isRepeated ? changes : [...changes, ...alert],
      );
      group.splice(group.indexOf(allocation), 1);
    }
  }
}

function setbackOf({ worker, record }: ReplicaSet, slot: string) {
  const setback = worker.setbacks.get(slot);
  return setback?.value.generation === record.generation ? setback : undefined;
}

/**
 * Whether the slot's build has failed a deploy, and the worker has not changed since. Code that has
 * succeeded before, including that of a rollback, is built again because the cause may be transient.
 */
function hasFailedBuild(replicaSet: ReplicaSet, slot: string): boolean {
  const { deployment, record } = replicaSet.worker;
  const setback = setbackOf(replicaSet, slot);
  if (!record || !setback?.value.message.includes(buildFailure)) return false;
  const hasFailed = deployment?.value.state === "failed" && !deployment.value.takesBack;
  return hasFailed && setback.entry.modRevision > record.entry.modRevision;
}

/** A site does not back off, because visitors are waiting. A build is too costly to repeat so often. */
function reschedulingDelayMs({ spec }: ReplicaSet, setback: SetbackRecord): number {
  const isUrgent = spec.site && !setback.message.includes(buildFailure);
  return backoffDelayMs(setbackDelay, isUrgent ? 0 : setback.count - 1);
}

/**
 * Performs a `stop-first` update by replacing stale instances in their own slots, starting with
 * unready ones. It replaces at most `maxParallel` at a time, and each only if its successor fits
 * somewhere. The next ones follow when these are healthy.
 */
export function replaceStale(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { stale, spec, worker } = replicaSet;
  if (stale.length === 0 || replicaSet.isWaiting) return;
  if (startsFirst(replicaSet)) {
    const why =
      "With update.order start-first, an update needs capacity for one extra instance; stop-first can reuse the old instance's capacity.";
    // The advice does not help an instance that only has to leave its agent.
    const isUpdate = stale.some(
      ({ order }) => !isCurrent(replicaSet.record, order?.value.generation),
    );
    if (replicaSet.unplaced > 0 && isUpdate) builder.addReason(worker.name, why);
    return;
  }
  if (awaitsPredecessor(builder, replicaSet)) return;
  const { maxParallel } = spec.update;
  let changing = countUnhealthy(builder, replicaSet) + replicaSet.pending;
  let down = changing + stale.filter((allocation) => !isResponsive(allocation)).length;
  for (const allocation of stale.sort((a, b) => rank(b) - rank(a))) {
    if (builder.isStopping(allocation)) continue; // It is being preempted.
    if (changing >= maxParallel || (isResponsive(allocation) && down >= maxParallel)) {
      builder.addReason(
        worker.name,
        `${stale.length} of ${desiredCount(replicaSet)} instances remain to be replaced, ${maxParallel} at a time.`,
      );
      return;
    }
    if (!replace(builder, replicaSet, allocation)) return;
    changing++;
    if (isResponsive(allocation)) down++;
  }
}

/**
 * Updates an instance in place if its agent is still eligible. Otherwise stops it, so that its slot
 * is placed elsewhere. Returns false if no agent can take it yet. The update of a service then
 * preempts lower priorities.
 */
export function replace(
  builder: PlanBuilder,
  replicaSet: ReplicaSet,
  allocation: Allocation,
): boolean {
  const { worker, record, spec } = replicaSet;
  const { order, claim, slot } = allocation;
  const machine = builder.machineOf(allocation);
  if (!machine || !order || !claim) return false;
  const request = placementRequestOf(replicaSet);
  builder.adjustReservation(allocation, -1);
  const mayStay = !order.value.move && builder.machines.isEligible(machine, request);
  if (mayStay && machine.hasCapacity(request)) {
    machine.reserve(resourceRequestOf(worker.name, spec));
    const { key, modRevision } = order.entry;
    // An instance that has refused the failed generation already runs what a rollback restores.
    const kept = allocation.state?.refusal && allocation.state.generation;
    const generation = isCurrent(record, kept) ? kept : record.generation;
    const next = { ...jsonOf(order.entry), spec, generation };
    const id = instanceId(worker.name, slot);
    builder.addAction({
      conditions: [
        { key, modRevision },
        { key: claim.entry.key, createRevision: claim.entry.createRevision },
      ],
      changes: [putJson(key, next)],
      event: {
        kind: "update",
        worker: worker.name,
        agent: order.agent,
        slot,
        message: `${id} on agent ${order.agent} is updating to generation ${record.generation}`,
      },
    });
    return true;
  }
  builder.adjustReservation(allocation, 1);
  const elsewhere = builder.machines.find(
    placementRequestOf(replicaSet, undefined, machine.agent.name),
  );
  if (elsewhere) {
    elsewhere.reserve(request);
    const why = order.value.move
      ? "it is being rebalanced"
      : "its replacement fits only on another agent";
    builder.stop(allocation, machine.isDrained ? "its agent is drained" : why);
    return true;
  }
  if (spec.kind === "service" && !isCurrent(record, order.value.generation)) {
    builder.adjustReservation(allocation, -1);
    const isFreeing = preempt(builder, request, worker.name);
    builder.adjustReservation(allocation, 1);
    if (isFreeing) return false;
  }
  const why = builder.machines.explainNoFit(request);
  const what = machine.isDrained ? "leave its drained agent" : "be replaced";
  builder.addSlotReason(worker.name, slot, `cannot ${what}: ${why}`);
  explainMark(builder, replicaSet);
  return false;
}
