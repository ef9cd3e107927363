// Plans and applies an import. The plan compares each key of a file with the store and records the
// key's modRevision. Each write is conditional on that revision, so an import never overwrites a
// change that its preview did not show.
//
// The store is reached through an ImportTarget, a batch at a time. The command line passes a
// StoreTarget, and the dashboard's page passes a target that calls one over HTTP. The page parses
// the file itself, because the dashboard's server may share its thread with a member and must keep
// no state between the preview and the writes. This file must not use Node's modules.

import { type BatchLimits, batchesOf } from "../../base/collections/batches.ts";
import { type ByteString, displayText } from "./byte-string.ts";
import { ImportError, type KeyFile } from "./key-file.ts";

/** Limits of one call to an ImportTarget. A batch of one key may exceed the size. */
export const maxBatchKeys = 1_024;
export const pairLimits: BatchLimits<Pair> = {
  maxItems: maxBatchKeys,
  maxBytes: 1024 * 1024,
  sizeOf,
};

export interface Pair {
  readonly key: ByteString;
  readonly value: ByteString;
}

export interface Write extends Pair {
  /** The modRevision that the key must still have, or 0 if it must not exist. */
  readonly expected: number;
}

/** The state of one key in the store, relative to its value in the file. */
export interface Comparison {
  /** The key's modRevision, or 0 if it does not exist. */
  readonly modRevision: number;
  /** Excerpts of both values at their first difference. Absent unless the values differ. */
  readonly difference?: { readonly before: string; readonly after: string };
}

export interface CompareReply {
  readonly revision: number;
  readonly comparisons: readonly Comparison[];
}

/**
 * - `written`: the key has the value from the file.
 * - `conflict`: the key changed after the preview and was left alone.
 * - `unknown`: the write was sent, but the store did not report its result.
 * - `unwritten`: the import stopped without writing the key.
 */
export type Outcome = "written" | "conflict" | "unknown" | "unwritten";

export interface WriteReply<Failure> {
  /** The outcome of each write, in the order of the request. */
  readonly outcomes: readonly Outcome[];
  readonly failure?: Failure;
}

export interface ImportTarget<Failure> {
  compare(pairs: readonly Pair[]): Promise<CompareReply>;
  /** Reports a failure in its reply instead of rejecting, because some writes may have succeeded. */
  write(writes: readonly Write[]): Promise<WriteReply<Failure>>;
}

export interface ImportOptions {
  /** Imports only the keys with this prefix. */
  readonly prefix?: ByteString | undefined;
  /** Replaces `prefix` in each key, or the file's own prefix if `prefix` is undefined. */
  readonly destinationPrefix?: ByteString | undefined;
  /** Imports the keys that had a lease, as permanent keys. By default they are skipped. */
  readonly includesLeased?: boolean | undefined;
  /** Leaves existing keys alone even if their values differ. */
  readonly keepsExisting?: boolean | undefined;
  /** The revision of an earlier preview. Keys that were written after it are conflicts. */
  readonly unchangedSince?: number | undefined;
}

export interface Progress {
  readonly onProgress?: (done: number, total: number) => void;
  /** Stops the work before the next batch. */
  readonly signal?: AbortSignal;
}

export interface PlannedWrite extends Write {
  /** The key in the file, before its prefix was replaced. */
  readonly sourceKey: ByteString;
  readonly difference: Comparison["difference"];
}

export interface ImportPlan {
  /** The revision at which the comparison began, or 0 if there was nothing to compare. */
  readonly revision: number;
  /** The keys to create or change, in key order. */
  readonly writes: readonly PlannedWrite[];
  /** The keys that differ but were written after `unchangedSince`. */
  readonly conflicts: readonly ByteString[];
  readonly counts: {
    readonly create: number;
    readonly change: number;
    /** Keys that already have the value from the file. */
    readonly identical: number;
    /** Keys that are left alone because of `keepsExisting`. */
    readonly kept: number;
    /** Keys that are skipped because they had a lease. */
    readonly leased: number;
    /** Keys that are skipped because they do not start with `prefix`. */
    readonly outside: number;
  };
}

export interface ImportResult<Failure> {
  /** The planned keys by outcome. Each list except the conflicts is in key order. */
  readonly keys: Readonly<Record<Outcome, readonly ByteString[]>>;
  readonly failure: Failure | undefined;
}

/**
 * Compares the file with the store and writes nothing. Rejects with an ImportError, the target's
 * error or the signal's reason.
 */
export async function planImport(
  target: ImportTarget<unknown>,
  file: KeyFile,
  options: ImportOptions & Progress,
): Promise<ImportPlan> {
  const { prefix = "", unchangedSince = Number.POSITIVE_INFINITY } = options;
  const inside = file.entries.filter(({ key }) => key.startsWith(prefix));
  if (inside.length === 0 && file.entries.length > 0) {
    throw new ImportError(`No key in the file starts with "${displayText(prefix)}".`);
  }
  const chosen = options.includesLeased ? inside : inside.filter(({ isLeased }) => !isLeased);
  const move = keyMover(options.prefix ?? file.prefix, options.destinationPrefix);
  // A key that cannot be moved is reported before the first request.
  for (const { key } of chosen) move(key);
  function* pairs() {
    for (const { key, value } of chosen) yield { key: move(key), value, sourceKey: key };
  }
  const [outside, leased] = [file.entries.length - inside.length, inside.length - chosen.length];
  const counts = { create: 0, change: 0, identical: 0, kept: 0, leased, outside };
  const writes: PlannedWrite[] = [];
  const conflicts: ByteString[] = [];
  let [revision, done] = [0, 0];
  for await (const batch of batchesOf(pairs(), pairLimits)) {
    options.signal?.throwIfAborted();
    const reply = await target.compare(batch);
    revision ||= reply.revision;
    batch.forEach(({ key, value, sourceKey }, index) => {
      const { modRevision: expected, difference } = reply.comparisons[index] as Comparison;
      const ifExisting = !difference ? "identical" : options.keepsExisting ? "kept" : "change";
      const action = expected === 0 ? "create" : ifExisting;
      if (action === "change" && expected > unchangedSince) {
        conflicts.push(key);
        return;
      }
      counts[action]++;
      if (action !== "create" && action !== "change") return;
      writes.push({ key, value, expected, sourceKey, difference });
    });
    done += batch.length;
    options.onProgress?.(done, chosen.length);
  }
  return { revision, writes, conflicts, counts };
}

/** Writes the planned keys in key order. It continues after a conflict and stops at a failure. */
export async function applyImport<Failure>(
  target: ImportTarget<Failure>,
  { writes, conflicts }: ImportPlan,
  { onProgress, signal }: Progress = {},
): Promise<ImportResult<Failure>> {
  const keys: Record<Outcome, ByteString[]> = {
    written: [],
    conflict: [...conflicts],
    unknown: [],
    unwritten: [],
  };
  let failure: Failure | undefined = await probeLargest(target, writes);
  let done = 0;
  for await (const batch of batchesOf(writes, pairLimits)) {
    const isStopped = failure !== undefined || signal?.aborted;
    const reply = isStopped ? undefined : await target.write(batch);
    failure ??= reply?.failure;
    for (const [index, { key }] of batch.entries()) {
      keys[reply?.outcomes[index] ?? "unwritten"].push(key);
    }
    done += batch.length;
    if (!isStopped) onProgress?.(done, writes.length);
  }
  return { keys, failure };
}

/**
 * Sends the largest write with a condition that cannot hold. The store does not reveal its request
 * limit, and this way a value that exceeds it stops the import before anything is written.
 */
async function probeLargest<Failure>(
  target: ImportTarget<Failure>,
  writes: readonly Write[],
): Promise<Failure | undefined> {
  if (writes.length < 2) return undefined;
  const { key, value } = writes.reduce((a, b) => (sizeOf(b) > sizeOf(a) ? b : a));
  return (await target.write([{ key, value, expected: Number.MAX_SAFE_INTEGER }])).failure;
}

/** A transaction contains each key three times: in its condition and in both branches. */
function sizeOf({ key, value }: Pair): number {
  return 3 * key.length + value.length;
}

function keyMover(from: ByteString, to: ByteString | undefined): (key: ByteString) => ByteString {
  if (to === undefined) return (key) => key;
  return (key) => {
    const moved = to + key.slice(from.length);
    if (key.startsWith(from) && moved !== "") return moved;
    const problem = key.startsWith(from)
      ? "its new name would be empty. Choose another destination."
      : `it does not start with the file's prefix "${displayText(from)}". Name the prefix to replace.`;
    throw new ImportError(`Cannot move the key "${displayText(key)}": ${problem}`);
  };
}
