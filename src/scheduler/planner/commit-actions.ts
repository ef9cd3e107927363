// Commits a plan's actions. Actions are batched into transactions, which run concurrently and are
// each conditional on the planner's leadership. If a batch's conditions fail, it is split in half
// and retried, so that one stale action does not block the others.

import { maxFencedSteps } from "../shared/store/commit-fence.ts";
import type { Change, Condition, Store } from "../shared/store/store.ts";
import type { Action } from "./plan/plan-builder.ts";

/** Maximum size of a batch. It stays well below etcd's request limit of 1.5 MiB. */
const maxBytes = 512 * 1024;
const maxParallel = 4;

export interface CommitResult {
  /** The actions that were committed, in plan order. */
  readonly done: readonly Action[];
  /** Highest revision that any of the transactions produced. */
  readonly revision: number;
  /**
   * Number of actions whose conditions failed, because the cluster state was stale or leadership
   * was lost.
   */
  readonly conflicts: number;
}

interface Batch {
  readonly actions: Action[];
  /** Conditions keyed by their JSON, to remove the duplicates that many actions share. */
  readonly conditions: Map<string, Condition>;
  readonly changes: Change[];
  bytes: number;
}

/**
 * Commits the actions. Rejects if the store does not respond, in which case any of them may have
 * been committed. `isOurs` is undefined if the caller is not the planner.
 */
export async function commitActions(
  store: Pick<Store, "commit">,
  isOurs: Condition | undefined,
  actions: readonly Action[],
): Promise<CommitResult> {
  const batches = toBatches(actions);
  const guards = isOurs ? [isOurs] : [];
  const done = new Set<Action>();
  let revision = 0;
  const commit = async (batch: Batch): Promise<void> => {
    const result = await store.commit([...guards, ...batch.conditions.values()], batch.changes);
    if (result.committed) {
      revision = Math.max(revision, result.revision);
      for (const action of batch.actions) done.add(action);
    } else if (batch.actions.length > 1) {
      const half = Math.ceil(batch.actions.length / 2);
      for (const part of [batch.actions.slice(0, half), batch.actions.slice(half)]) {
        for (const smaller of toBatches(part)) await commit(smaller);
      }
    }
  };
  const work = async (): Promise<void> => {
    for (let batch = batches.shift(); batch; batch = batches.shift()) await commit(batch);
  };
  await Promise.all(Array.from({ length: maxParallel }, work));
  const conflicts = actions.length - done.size;
  return { done: actions.filter((action) => done.has(action)), revision, conflicts };
}

function toBatches(actions: readonly Action[]): Batch[] {
  const batches: Batch[] = [];
  let keys = new Set<string>();
  for (const action of actions) {
    let batch = batches.at(-1);
    const conditions = action.conditions.map((one) => [JSON.stringify(one), one] as const);
    const bytes = action.changes.reduce((sum, change) => sum + sizeOf(change), 0);
    const fits =
      batch !== undefined &&
      1 +
        batch.conditions.size +
        conditions.length +
        batch.changes.length +
        action.changes.length <=
        maxFencedSteps &&
      batch.bytes + bytes <= maxBytes &&
      !action.changes.some((change) => keys.has(keyOf(change)));
    if (batch === undefined || !fits) {
      batch = { actions: [], conditions: new Map(), changes: [], bytes: 0 };
      batches.push(batch);
      keys = new Set();
    }
    batch.actions.push(action);
    for (const [text, condition] of conditions) batch.conditions.set(text, condition);
    for (const change of action.changes) {
      batch.changes.push(change);
      keys.add(keyOf(change));
    }
    batch.bytes += bytes;
  }
  return batches;
}

function keyOf(change: Change): string {
  return "put" in change ? change.put : change.delete;
}

function sizeOf(change: Change): number {
  return keyOf(change).length + ("put" in change ? change.value.length : 0);
}
