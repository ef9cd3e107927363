// Plans jobs. Each slot runs until it has a result for the current generation. A job on a drained
// agent is allowed to finish.

import { keys } from "../../shared/model/keys.ts";
import { instanceId, isOneOffName, releaseSlot } from "../../shared/model/names.ts";
import { isCurrent } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson } from "../../shared/store/store.ts";
import type { Result } from "../state/cluster-state.ts";
import type { PendingPlacement } from "./pending-placements.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { currentResults, type ReplicaSet } from "./replica-set.ts";
import { desiredCount, numberedSlots, replace, slotNumber } from "./services.ts";

/** Number of old results to keep, in addition to those that prevent a slot from running again. */
const resultsKept = 10;

export function planJob(builder: PlanBuilder, replicaSet: ReplicaSet): Iterable<PendingPlacement> {
  const { worker, record, isWaiting } = replicaSet;
  const wanted = desiredCount(replicaSet);
  const done = currentResults(worker, record);
  pruneResults(
    builder,
    replicaSet,
    (one) => done.get(one.slot) === one || one.slot === releaseSlot,
  );
  for (const allocation of [...replicaSet.fresh, ...replicaSet.stale]) {
    if (slotNumber(allocation) >= wanted) {
      builder.stop(
        allocation,
        record.stopped ? "the worker is stopped" : "the worker was scaled down",
      );
    } else if (!isWaiting && !isCurrent(record, allocation.order?.value.generation)) {
      if (replace(builder, replicaSet, allocation)) continue;
      builder.stop(allocation, `generation ${record.generation} replaces it`);
    }
  }
  const failed = [...done.values()].filter((one) => !one.succeeded && slotNumber(one) < wanted);
  for (const { slot, message } of failed.sort((a, b) => slotNumber(a) - slotNumber(b))) {
    const again = `\`portal worker restart ${worker.name}\` runs it again`;
    builder.addSlotReason(worker.name, slot, `has failed${message && `: ${message}`}; ${again}`);
  }
  return isWaiting ? [] : unplacedSlots(replicaSet, numberedSlots(0, wanted), done);
}

/** Yields those of a job's `slots` that are neither `done` nor placed. */
export function* unplacedSlots(
  { worker, record }: ReplicaSet,
  slots: Iterable<string>,
  done?: ReadonlyMap<string, unknown>,
): Generator<PendingPlacement> {
  for (const slot of slots) {
    const allocation = worker.slots.get(slot);
    if (done?.has(slot) || allocation?.claim || allocation?.order) continue;
    yield { slot, resultKey: keys.result(worker.name, slot, record.generation) };
  }
}

/** Deletes the oldest results that are no longer needed. */
export function pruneResults(
  builder: PlanBuilder,
  { worker }: Pick<ReplicaSet, "worker">,
  isNeeded: (result: Result) => boolean,
): void {
  if (worker.results.size <= resultsKept) return;
  const others = [...worker.results.values()].filter(
    (result) => !isNeeded(result) && !needsAlert(builder, result),
  );
  others.sort((a, b) => b.createRevision - a.createRevision);
  for (const { key, createRevision } of others.slice(resultsKept)) {
    builder.addAction({ conditions: [{ key, createRevision }], changes: [{ delete: key }] });
  }
}

/** Queues an alert for each failed result, and marks the result so that it gets no second one. */
export function alertFailedResults(builder: PlanBuilder, { worker }: ReplicaSet): void {
  for (const result of worker.results.values()) {
    if (!needsAlert(builder, result)) continue;
    const { key, entry, slot, agent } = result;
    const message = `${instanceId(worker.name, slot)} has failed on agent ${agent}: ${result.message}`;
    builder.addAction({
      conditions: [{ key, modRevision: entry.modRevision }],
      changes: [
        putJson(key, { ...jsonOf(entry), isReported: true }),
        ...builder.alert({ kind: "job-failed", worker: worker.name, agent, slot, message }),
      ],
    });
  }
}

/**
 * The user of `portal worker exec` sees the outcome of that job directly, so it needs no alert.
 * A failed release command is reported as the failure of its deployment.
 */
function needsAlert({ now }: PlanBuilder, result: Result): boolean {
  if (result.slot === releaseSlot) return false;
  const { succeeded, isReported, createRevision, worker } = result;
  const { alertsSince = Number.POSITIVE_INFINITY } = now;
  return !succeeded && !isReported && createRevision > alertsSince && !isOneOffName(worker);
}
