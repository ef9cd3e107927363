// Decides whether a worker has to wait for the workers in its `dependsOn`.
//
// Invariant: no generation starts, and no instance of an older generation is updated, unless the
// *current* generation of every direct and indirect dependency is ready or has succeeded. An
// earlier generation's success does not count. A service's generation that is already serving has
// passed this check. If it loses all its instances, it waits only for the services that it uses
// directly, so that a restarted machine brings them up in order.
//
// The planner sees changes in the order of their commits. A deploy of several workers is therefore
// safe as long as each dependency is written before its dependents, which changes/apply-workers.ts
// ensures.

import { releaseSlot } from "../../shared/model/names.ts";
import { isCurrent, type WorkerRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { ClusterState, Result, WorkerState } from "../state/cluster-state.ts";
import { exitsOf } from "./exits.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { currentResults, isReady, runOf } from "./replica-set.ts";

export interface UnmetDependency {
  /** For example: "it depends on release, which has failed". */
  readonly text: string;
  /** The dependency is not expected to be met until a user changes or restarts a worker. */
  readonly hasFailed: boolean;
}

const pending = (text: string): UnmetDependency => ({ text, hasFailed: false });
const failed = (text: string): UnmetDependency => ({ text, hasFailed: true });

/** Limits the walk through the dependencies of one worker, and the number of cached walks. */
const maxDependencies = 1_000;

/**
 * Whether the plan must not start or replace instances of the worker. If so, adds the reason to the
 * plan.
 */
export function waitsForDependency(builder: PlanBuilder, worker: WorkerState): boolean {
  const unmet = blockingDependency(builder.cluster, worker);
  if (unmet) builder.addReason(worker.name, `Waiting: ${unmet.text}.`);
  return unmet !== undefined;
}

/**
 * Returns the dependency that keeps the worker from starting instances. A failed one is preferred
 * to a pending one.
 */
export function blockingDependency(
  cluster: ClusterState,
  worker: WorkerState,
): UnmetDependency | undefined {
  const own = worker.record?.value;
  if (!own || !needsDependencies(worker)) return undefined;
  if (isServing(worker, own)) return awaitedService(cluster, worker, own.spec);
  let first: UnmetDependency | undefined;
  for (const [name, dependent] of dependenciesOf(cluster, worker.name)) {
    // An app is updated before its processes, and its deployment then waits for them.
    if (name === own.spec.partOf) continue;
    const dependency = cluster.workers.get(name);
    const record = dependency?.record?.value;
    const isDirect = dependent === worker.name;
    // A setup job may be deleted or stopped after its direct dependents have started.
    if (!isDirect && (!record || record.stopped)) continue;
    if (!record && hasScheduleRun(worker, own)) continue;
    const unmet =
      dependency && record
        ? (rolledBack(worker, record) ?? unmetBy(dependency, record))
        : pending("which does not exist");
    if (!unmet) continue;
    const isWaiting = dependency !== undefined && needsDependencies(dependency);
    const cycle = isDirect && isWaiting ? cycleThrough(cluster, worker.name, name) : undefined;
    if (cycle) return failed(`${cycle.join(" needs ")}, which is a dependency cycle`);
    const text = `it depends${isDirect ? "" : `, through ${dependent},`} on ${name}, ${unmet.text}`;
    if (unmet.hasFailed) return failed(text);
    first ??= pending(text);
  }
  return first;
}

/**
 * Returns the service that a serving generation waits for after it has lost all its instances.
 * Instances of any generation count, because the dependency's own update may be blocked.
 */
export function awaitedService(
  cluster: ClusterState,
  worker: WorkerState,
  { dependsOn, site }: WorkerSpec,
): UnmetDependency | undefined {
  if ([...worker.slots.values()].some(({ order }) => order && !order.value.stop)) return undefined;
  for (const name of dependsOn) {
    const dependency = cluster.workers.get(name);
    const spec = dependency?.record?.value.spec;
    if (!dependency || spec?.kind !== "service" || spec.schedule) continue;
    const finished = [...dependency.setbacks.values()].filter(
      ({ value }) => value.final?.succeeded,
    );
    const ready = [...dependency.slots.values()].filter(isReady).length + finished.length;
    // A site must not stay down because a lost machine has left its dependency short of instances.
    if (site && ready > 0) continue;
    // The services of a cycle have no order in which they could return.
    if (ready >= spec.count || cycleThrough(cluster, worker.name, name)) continue;
    const isStopped = dependency.record?.value.stopped;
    const state = isStopped
      ? "which is stopped"
      : `which has ${ready} of ${spec.count} instances ready`;
    return pending(`it depends on ${name}, ${state}`);
  }
  return undefined;
}

function hasScheduleRun({ results }: WorkerState, record: WorkerRecord): boolean {
  if (!record.spec.schedule) return false;
  return [...results.values()].some(({ generation }) => isCurrent(record, generation));
}

/**
 * Whether the current generation has had instances since the last stop. Earlier planners do not
 * write `serving`.
 */
function isServing(worker: WorkerState, record: WorkerRecord): boolean {
  const deployment = worker.deployment?.value;
  if (!deployment || deployment.serving === null) return false;
  const isDeployed = deployment.state === "succeeded" || deployment.state === "rolled-back";
  return isCurrent(record, deployment.serving ?? (isDeployed ? deployment.generation : undefined));
}

/**
 * Returns the generation of each dependency, for the deployment record. Undefined if there are
 * none.
 */
export function dependencyGenerations(
  cluster: ClusterState,
  name: string,
): Record<string, number> | undefined {
  const entries = [...dependenciesOf(cluster, name).keys()].flatMap((dependency) => {
    const record = cluster.workers.get(dependency)?.record?.value;
    return record ? [[dependency, record.generation] as const] : [];
  });
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

/**
 * Whether the worker is at a point where dependencies apply. For a schedule they apply to every
 * run.
 */
function needsDependencies(worker: WorkerState): boolean {
  const record = worker.record?.value;
  if (!record || record.stopped) return false;
  const { dependsOn, count, schedule } = record.spec;
  if (dependsOn.length === 0 || count === 0) return false;
  if (schedule) return true;
  let hasStarted = false;
  for (const { order } of worker.slots.values()) {
    if (!order || order.value.stop) continue;
    if (!isCurrent(record, order.value.generation)) return true;
    hasStarted = true;
  }
  return !hasStarted && currentResults(worker, record).size + exitsOf(worker, record).length === 0;
}

/** Maps each direct and indirect dependency, nearest first, to the worker that lists it. */
export function dependenciesOf(cluster: ClusterState, name: string): ReadonlyMap<string, string> {
  // Without the cache, the search for cycles would walk the graph once for each of its edges.
  const known = cluster.dependencies.get(name);
  if (known) return known;
  const found = new Map([[name, name]]);
  // Iterating over a Map also visits the entries that are added meanwhile.
  for (const dependent of found.keys()) {
    if (found.size > maxDependencies) break;
    for (const dependency of cluster.workers.get(dependent)?.record?.value.spec.dependsOn ?? []) {
      if (!found.has(dependency)) found.set(dependency, dependent);
    }
  }
  found.delete(name);
  if (cluster.dependencies.size >= maxDependencies) cluster.dependencies.clear();
  cluster.dependencies.set(name, found);
  return found;
}

/**
 * Returns `dependency` as unmet if the worker's update was waiting for a version of it that has
 * been rolled back, by the planner or by a user. The restored old version would otherwise count as
 * met and release the update. An update that began after the rollback is not affected.
 */
function rolledBack(worker: WorkerState, dependency: WorkerRecord): UnmetDependency | undefined {
  const own = worker.deployment?.value;
  if (own?.state !== "rolling" || own.generation !== worker.record?.value.generation) {
    return undefined;
  }
  const awaited = own.dependencies?.[dependency.spec.name];
  if (typeof awaited !== "number" || dependency.sameAs === undefined) return undefined;
  if (isCurrent(dependency, awaited)) return undefined;
  return failed(
    `whose update was rolled back; fix that, or continue with \`portal worker restart ${worker.name}\``,
  );
}

function unmetBy(worker: WorkerState, record: WorkerRecord): UnmetDependency | undefined {
  if (record.spec.schedule) return unmetBySchedule(worker, record);
  return record.spec.kind === "job" ? unmetByJob(worker, record) : unmetByService(worker, record);
}

function unmetByService(worker: WorkerState, record: WorkerRecord): UnmetDependency | undefined {
  const { spec, stopped, generation } = record;
  if (stopped) return pending("which is stopped");
  if (spec.count === 0) return undefined;
  const exits = exitsOf(worker, record);
  let ready = exits.filter(({ succeeded }) => succeeded).length;
  const hasFailedExit = ready < exits.length;
  for (const allocation of worker.slots.values()) {
    const order = allocation.order?.value;
    if (order && !order.stop && isCurrent(record, order.generation) && isReady(allocation)) ready++;
  }
  const deployment = worker.deployment?.value;
  const state = deployment?.generation === generation ? deployment.state : "rolling";
  // An update can still fail and be rolled back after its instances have become ready.
  const isUpdate =
    deployment !== undefined &&
    (deployment.generation !== generation || deployment.history.length > 0);
  const isUpdating = isUpdate && (state === "rolling" || state === "failed");
  if (ready >= spec.count) return isUpdating ? pending("which is being updated") : undefined;
  if (hasFailedExit || state === "failed") return failed("which has failed");
  if (isUpdating) return pending("which is being updated");
  const isNew = generation === 1 && ready === 0;
  return pending(
    isNew ? "which is not ready yet" : `which has ${ready} of ${spec.count} instances ready`,
  );
}

function unmetByJob(worker: WorkerState, record: WorkerRecord): UnmetDependency | undefined {
  const results = [...currentResults(worker, record).values()];
  if (results.some(({ succeeded }) => !succeeded)) return failed("which has failed");
  if (results.length >= record.spec.count) return undefined;
  return pending(record.stopped ? "which is stopped" : "which is not done yet");
}

/** A failed run is only pending, because the next run may succeed. */
function unmetBySchedule(worker: WorkerState, record: WorkerRecord): UnmetDependency | undefined {
  const results = [...worker.results.values()]
    .filter(({ generation, slot }) => isCurrent(record, generation) && slot !== releaseSlot)
    .sort((a, b) => b.createRevision - a.createRevision);
  const [last] = results;
  if (!last) return pending("whose current generation has not run yet");
  const hasFailed = ({ slot, succeeded }: Result) => !succeeded && runOf(slot) === runOf(last.slot);
  return results.some(hasFailed) ? pending("whose last run has failed") : undefined;
}

/** Returns a path of dependencies from `name` through `next` back to `name`, if there is one. */
function cycleThrough(cluster: ClusterState, name: string, next: string): string[] | undefined {
  const dependents = dependenciesOf(cluster, next);
  if (!dependents.has(name)) return undefined;
  const path = [name];
  for (let at = dependents.get(name); at !== undefined; at = dependents.get(at)) path.unshift(at);
  return [name, ...path];
}
