// Keeps a service at its count while its update waits for a dependency or its release command.
//
// The new generation must not start during the wait, so the planner plans the old one in its place:
// it replaces lost instances, follows drains and scaling, and honours the old restart policy. The
// specification comes from the old generation's revision, because the last order disappears with
// the last instance.
//
// Invariant: an old generation is started only if it had instances and the worker has not been
// stopped since. The deployment record's `serving` field remembers this across lost agents and
// planners. `goodGeneration` cannot replace that field. It survives a stop, so it would bring back
// a version that a user has stopped for a migration, and it is missing if the next deploy arrives
// within `update.healthyMs`.

import { type DeploymentRecord, isCurrent, type WorkerRecord } from "../../shared/model/records.ts";
import { awaitedService } from "./dependencies.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { type ReplicaSet, replicaSetOf } from "./replica-set.ts";
import { desiredCount } from "./services.ts";

/**
 * Returns the instances to plan: `replicaSet` itself, or the same instances under the serving
 * generation if the update has to wait. Returns undefined if that generation's revision must be
 * read first.
 */
export function replicaSetToPlan(
  builder: PlanBuilder,
  replicaSet: ReplicaSet,
): ReplicaSet | undefined {
  const { worker, record } = replicaSet;
  const generation = replicaSet.isWaiting ? servingGeneration(replicaSet) : undefined;
  if (!generation || isCurrent(record, generation)) return replicaSet;
  const revision = builder.revision(worker.name, generation);
  if (revision === "unknown") return undefined;
  if (revision?.spec.kind !== "service" || revision.spec.schedule) return replicaSet;
  const spec = { ...revision.spec, count: record.spec.count + surgeOf(replicaSet) };
  // With `sameAs`, the exits of an update that has paused halfway remain final as well.
  const { restores, hasSharedCode } = revision;
  const old: WorkerRecord = {
    ...record,
    spec,
    generation,
    sameAs: record.generation,
    restores,
    hasSharedCode,
  };
  const serving = replicaSetOf(builder, worker, old, [...replicaSet.fresh, ...replicaSet.stale]);
  // Only a drain moves an instance during the wait, whatever its generation.
  const living = [...serving.fresh, ...serving.stale];
  serving.fresh = living.filter((allocation) => !builder.machineOf(allocation)?.isDrained);
  serving.stale = living.filter((allocation) => builder.machineOf(allocation)?.isDrained);
  serving.isWaiting = awaitedService(builder.cluster, worker, spec) !== undefined;
  return serving;
}

/**
 * Returns the value for the deployment record's `serving` field. Only services with dependencies
 * or a release command need one.
 */
export function servingGeneration(replicaSet: ReplicaSet): DeploymentRecord["serving"] {
  const { worker, record, fresh, stale } = replicaSet;
  if (record.spec.dependsOn.length === 0 && !record.spec.releaseCommand) return undefined;
  if (desiredCount(replicaSet) === 0) return null;
  const deployment = worker.deployment?.value;
  // Ignore an older record, because the worker may have been a job since it was written.
  const isRecent = deployment !== undefined && deployment.generation >= record.generation - 1;
  const stored = isRecent ? deployment.serving : undefined;
  if (stored && replicaSet.isWaiting) return stored;
  const generations = [...fresh, ...stale].flatMap(({ order }) => order?.value.generation ?? []);
  return generations.length > 0 ? generations.reduce((a, b) => Math.min(a, b)) : stored;
}

/** Counts the new instances that a paused `start-first` update runs beside their predecessors. */
function surgeOf({ fresh, stale, spec }: ReplicaSet): number {
  if (spec.update.order !== "start-first") return 0;
  return Math.max(0, Math.min(fresh.length, fresh.length + stale.length - spec.count));
}
