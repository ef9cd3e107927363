// Decides what a revert does to each key, and writes nothing.
//
// A revert compares a past state with the store at one revision, the plan's revision. Its goal only
// selects the keys to compare:
//
// - `undo`: the keys that the listed revisions changed. The past state precedes the first of them.
// - `return`: every key that exists in either state.
// - `undelete`: the keys that exist only in the past state.
//
// The first of these rules that applies to a key decides:
//
// 1. A key that has its past value and lease, or is missing in both states, needs nothing. This rule
//    comes first so that the repetition of an interrupted run does not report its own writes.
// 2. `undo` skips a key that any other revision has changed since the past state.
// 3. A key that had a lease gets the same lease back. It is skipped if that lease has ended.
// 4. Any other key is created, changed or deleted.
//
// Memory holds a batch of values at a time. `undo` also holds the names of the changed keys.

import { emptyBytes, equalBytes } from "../../base/bytes.ts";
import { batchesOf } from "../../base/collections/batches.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import { type ByteString, displayText } from "../key-files/byte-string.ts";
import { undefinedIfDenied } from "../key-files/secret-keys.ts";
import type { KeyScope } from "./key-scope.ts";
import { listKeys, type PastState, type PastValue } from "./past-state.ts";
import { ValueReader } from "./read-values.ts";
import { deletedKeys } from "./replay-changes.ts";
import type { RevisionList } from "./revision-list.ts";
import { previewOf, previewOfChange } from "./value-preview.ts";

export type Goal =
  | { readonly kind: "undo"; readonly revisions: RevisionList }
  | { readonly kind: "return" | "undelete" };

/** `changedSince` and `leaseEnded` are the reasons for which a key is skipped. */
export type Action = "create" | "change" | "delete" | "changedSince" | "leaseEnded";

export interface Step extends PastValue {
  readonly action: Action;
  readonly key: ByteString;
  /** The modRevision that the key must still have, or 0 if it must not exist. */
  readonly expected: number;
  readonly preview: string;
}

export interface PlanOptions {
  readonly scope: KeyScope;
  readonly goal: Goal;
  /** The store's current revision. */
  readonly revision: number;
  readonly onProgress?: (done: number, total: number) => void;
}

export interface PlanDependencies {
  readonly client: Client;
  readonly past: PastState;
}

/** A key that may differ. A read is left out if the key is known to be missing. */
interface Candidate {
  readonly key: ByteString;
  readonly wasMissing?: boolean;
  readonly isMissing?: boolean;
  readonly hasChangedSince?: (current: KeyValue | undefined) => boolean;
}

const candidateLimits = {
  maxItems: 1_024,
  maxBytes: 1024 * 1024,
  sizeOf: ({ key }: Candidate) => key.length,
};
const maxKnownLeases = 10_000;

export function isWrite({ action }: Step): boolean {
  return action === "create" || action === "change" || action === "delete";
}

/** Yields a step for each key that differs, in key order. */
export async function* planRevert(
  options: PlanOptions,
  dependencies: PlanDependencies,
): AsyncGenerator<Step, void> {
  const { goal, revision } = options;
  const { client, past } = dependencies;
  const candidates =
    goal.kind === "undo"
      ? changedKeys(goal.revisions, options, dependencies)
      : differingKeys(options, dependencies);
  const reader = new ValueReader(client);
  const isAlive = past.isForeign ? async () => false : leaseChecker(client);
  for await (const batch of batchesOf(candidates, candidateLimits)) {
    const oldValues = past.values(batch.map((one) => (one.wasMissing ? undefined : one.key)));
    const newValues = reader.read(
      batch.map(({ key, isMissing }) => (isMissing ? undefined : { key, revision })),
    );
    for (const { key, hasChangedSince } of batch) {
      const old = (await oldValues.next()).value;
      const current = (await newValues.next()).value;
      if (isSame(old, current)) continue;
      if (hasChangedSince?.(current)) yield skipped(key, "changedSince");
      else if (old?.lease && !(await isAlive(old.lease))) yield skipped(key, "leaseEnded");
      else yield writeOf(key, old, current);
    }
  }
}

/** The error for a past state that the store cannot have had. */
export function otherHistoryError(evidence: string): OperationError {
  return new OperationError(
    `the backup is from another cluster or history: ${evidence}`,
    "check --endpoints and --from, or select a chain with --chain; if this cluster was restored or migrated from that one, use --to with --other-cluster",
  );
}

async function* changedKeys(
  revisions: RevisionList,
  { scope, revision, onProgress }: PlanOptions,
  { client, past }: PlanDependencies,
): AsyncGenerator<Candidate, void> {
  /** Whether the listed revisions have left each key deleted. */
  const isDeleted = new Map<ByteString, boolean>();
  const changedBetween = new Set<ByteString>();
  await past.forEachChange(revisions.last, (key, changedAt, isDeletion) => {
    if (revisions.has(changedAt)) isDeleted.set(key, isDeletion);
    else changedBetween.add(key);
  });
  if (isDeleted.size === 0) {
    const what = revisions.first === revisions.last ? "revision" : "revisions";
    const where = `${scope.isPrefix ? "any key under " : ""}"${displayText(scope.key)}"`;
    throw new OperationError(
      `${what} ${revisions} did not change ${scope.key === "" ? "any key" : where}`,
      "`portal history` lists the revisions of a key or prefix",
    );
  }
  // A key that was created and deleted again looks untouched, so only the history reveals it.
  const later = { first: revisions.last + 1, last: revision };
  const deletedAgain = [...isDeleted.values()].includes(true)
    ? await deletedKeys(client, scope, later, (key) => isDeleted.has(key))
    : undefined;
  let done = 0;
  for (const key of [...isDeleted.keys()].sort()) {
    const hasChangedSince = (current: KeyValue | undefined) => {
      if (changedBetween.has(key) || deletedAgain?.has(key)) return true;
      return current ? current.modRevision > revisions.last : !isDeleted.get(key);
    };
    onProgress?.(done++, isDeleted.size);
    yield { key, hasChangedSince };
  }
}

/** Merges the keys of both states. It omits those that have not been written since. */
async function* differingKeys(
  { scope, goal, revision, onProgress }: PlanOptions,
  { client, past }: PlanDependencies,
): AsyncGenerator<Candidate, void> {
  const total = await past.count();
  const oldKeys = past.keys()[Symbol.asyncIterator]();
  const newKeys = listKeys(client, scope, revision);
  let [old, current] = [await oldKeys.next(), await newKeys.next()];
  for (let done = 0; !old.done || !current.done; onProgress?.(done, total)) {
    if (!old.done && (current.done || old.value.key < current.value.key)) {
      yield { key: old.value.key, isMissing: true };
      old = await oldKeys.next();
      done++;
    } else if (!current.done) {
      const { key, modRevision } = current.value;
      const oldRevision = !old.done && old.value.key === key ? old.value.modRevision : 0;
      const isUnchanged = !past.isForeign && modRevision <= past.revision;
      if (isUnchanged && oldRevision !== modRevision)
        throw otherHistoryError(`"${displayText(key)}" differs at revision ${past.revision}`);
      if (goal.kind === "return" && !isUnchanged) yield { key, wasMissing: oldRevision === 0 };
      current = await newKeys.next();
      if (oldRevision === 0) continue;
      old = await oldKeys.next();
      done++;
    }
  }
}

function isSame(old: PastValue | undefined, current: PastValue | undefined): boolean {
  if (!old || !current) return old === current;
  return old.lease === current.lease && equalBytes(old.value, current.value);
}

function skipped(key: ByteString, action: Action): Step {
  return { action, key, expected: 0, value: emptyBytes, lease: 0n, preview: "" };
}

function writeOf(key: ByteString, old: PastValue | undefined, current: KeyValue | undefined): Step {
  const { value, lease } = old ?? { value: emptyBytes, lease: 0n };
  const step = { key, expected: current?.modRevision ?? 0, value, lease };
  if (!current) return { action: "create", preview: previewOf(value), ...step };
  // A deletion has the current lease, so that the plan reveals a lock that is being held.
  if (!old)
    return { action: "delete", preview: previewOf(current.value), ...step, lease: current.lease };
  return { action: "change", preview: previewOfChange(current.value, value), ...step };
}

/** A lease that the user may not inspect counts as alive. The write then finds out. */
function leaseChecker(client: Client): (id: bigint) => Promise<boolean> {
  const known = new Map<bigint, boolean>();
  return async (id) => {
    if (!known.has(id)) {
      if (known.size === maxKnownLeases) known.clear();
      const lease = await client.leases.timeToLive(id).catch(undefinedIfDenied);
      known.set(id, lease === undefined || lease.ttlMs >= 0);
    }
    return known.get(id) === true;
  };
}
