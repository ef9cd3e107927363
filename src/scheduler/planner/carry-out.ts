// Carries out a plan's actions: as many as fit into one transaction together, several transactions at a time, each only
// while we lead. When a condition of one does not hold any more, the others of its transaction are tried by themselves.

import type { Change, Condition, Store } from "../store/store.ts";
import { maxCommitSteps } from "../store/store.ts";
import type { Action } from "./planning.ts";

/** etcd takes requests of 1.5 MiB. */
const maxBytes = 512 * 1024;
const maxParallel = 4;

export interface Carried {
  /** Those that were committed, in their order. */
  readonly done: readonly Action[];
  /** The last revision that one of them made. */
  readonly revision: number;
  /** How many were refused: the picture they were made from was old, or somebody else leads. */
  readonly refused: number;
}

interface Batch {
  readonly actions: Action[];
  /** By their text, since many actions have the same. */
  readonly conditions: Map<string, Condition>;
  readonly changes: Change[];
  bytes: number;
}

/** Rejects when the store does not answer; then it is not known what has been done. */
export async function carryOut(
  store: Pick<Store, "commit">,
  isOurs: Condition,
  actions: readonly Action[],
): Promise<Carried> {
  const batches = toBatches(actions);
  const done = new Set<Action>();
  let revision = 0;
  const commit = async (batch: Batch): Promise<void> => {
    const result = await store.commit([isOurs, ...batch.conditions.values()], batch.changes);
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
  const refused = actions.length - done.size;
  return { done: actions.filter((action) => done.has(action)), revision, refused };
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
        maxCommitSteps &&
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
