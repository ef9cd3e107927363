// Creates or changes the workers of one file.
//
// Each worker is written in its own transaction, so the planner can see any prefix of the writes.
// Dependencies are therefore written before their dependents. In the opposite order the planner
// could see a service's new generation beside its migration's old success, and start the service.
// The order also keeps an interrupted deploy safe.
//
// Workers that are scaled to 0 are the exception. They start nothing, so they are written first and
// in stop order. The planner would otherwise stop a service before it learns that a dependent stops.

import { withStoredStop } from "../model/compat/filled-in-stop.ts";
import { DependencyGraph } from "../model/dependency-graph.ts";
import { prefixes } from "../model/keys.ts";
import { workerRecordSchema } from "../model/records.ts";
import { needsGeneration } from "../model/spec-changes.ts";
import type { RequestedSpec, WorkerSpec } from "../model/worker-spec.ts";
import { recordOf } from "../store/record.ts";
import type { Store } from "../store/store.ts";
import { findWorker, noSuchWorker } from "./find-worker.ts";
import { type Author, type Changed, createWorker, replaceWorker } from "./worker-changes.ts";

export interface WorkerToApply {
  readonly spec: RequestedSpec;
  /** A new worker is created stopped. An existing worker stays stopped or started, as it is. */
  readonly isStopped?: boolean;
  /** The job runs again whenever one of its dependents in the same file gets a new generation. */
  readonly isReleaseJob?: boolean;
}

export interface Applied extends Changed {
  /** A worker of this name existed before. */
  readonly existed: boolean;
}

/** Returns one result for each worker, in the order of `workers`. */
export async function applyWorkers(
  author: Author,
  workers: readonly WorkerToApply[],
): Promise<Applied[]> {
  const stored = await readSpecs(author.store);
  const isUpdated = ({ spec }: WorkerToApply) => {
    const current = stored.get(spec.name);
    return current === undefined || needsGeneration(withStoredStop(spec, current), current);
  };
  const awaited = new Set(workers.filter(isUpdated).flatMap(({ spec }) => spec.dependsOn));
  const applied: Applied[] = [];
  for (const [index, { spec, isStopped, isReleaseJob = false }] of inDependencyOrder(
    workers,
    stored,
  )) {
    const existed = stored.has(spec.name);
    const changed = existed
      ? await replaceWorker(author, spec, { again: isReleaseJob && awaited.has(spec.name) })
      : await createWorker(author, spec, isStopped);
    stored.set(spec.name, changed.record.spec);
    applied[index] = { ...changed, existed };
  }
  return applied;
}

/**
 * Returns the order in which to stop or delete workers. Dependents come first, because the planner
 * waits only for those that are already stopping. Throws a ControlError if a worker does not exist.
 */
export async function inStopOrder(store: Store, names: readonly string[]): Promise<string[]> {
  const unique = [...new Set(names)];
  if (unique.length === 1) return unique;
  const specs = await readSpecs(store);
  for (const name of unique) {
    if (!specs.has(name) && !(await findWorker(store, name))) throw noSuchWorker(name);
  }
  return new DependencyGraph(specs.values()).inStopOrder(unique);
}

/** Reads the specifications of all workers, by name. */
export async function readSpecs(store: Store): Promise<Map<string, WorkerSpec>> {
  const specs = new Map<string, WorkerSpec>();
  for (const entry of (await store.read([prefixes.workers])).entries) {
    const record = recordOf(workerRecordSchema, entry);
    if (record) specs.set(entry.key.slice(prefixes.workers.length), record.spec);
  }
  return specs;
}

/**
 * Sorts topologically, also along chains that lead through stored workers outside the file. Cycles
 * are tolerated.
 */
function inDependencyOrder(
  workers: readonly WorkerToApply[],
  stored: ReadonlyMap<string, WorkerSpec>,
): [index: number, worker: WorkerToApply][] {
  const specs = new Map<string, RequestedSpec>(stored);
  for (const { spec } of workers) specs.set(spec.name, spec);
  const ranks = new Map<string, number>();
  const visited = new Set<string>();
  // A depth-first search that ranks a name when it is on top of the stack for the second time.
  const stack = workers.map(({ spec }) => spec.name).reverse();
  for (let name = stack.at(-1); name !== undefined; name = stack.at(-1)) {
    if (visited.has(name)) {
      if (!ranks.has(name)) ranks.set(name, ranks.size);
      stack.pop();
    } else {
      visited.add(name);
      stack.push(...(specs.get(name)?.dependsOn ?? []).filter((other) => !visited.has(other)));
    }
  }
  const stopping = workers.flatMap(({ spec: { name, count } }) =>
    count === 0 && stored.has(name) ? name : [],
  );
  for (const [index, name] of new DependencyGraph(stored.values())
    .inStopOrder(stopping)
    .entries()) {
    ranks.set(name, index - stopping.length);
  }
  const rankOf = ({ spec }: WorkerToApply) => ranks.get(spec.name) ?? 0;
  return [...workers.entries()].sort(([, a], [, b]) => rankOf(a) - rankOf(b));
}
