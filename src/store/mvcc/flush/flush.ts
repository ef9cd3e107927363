// Turns an immutable memtable into one backend batch. The batch holds the history chunks, a
// `current` row for every key that was put or deleted, a `versions` row for every key that was
// replaced, the changed key counts, the staged rows of other tables, and the revision and
// consistent index.
//
// The flush protocol:
//
// 1. Between two log entries, `Store.flush` rotates the active memtable and records the index of
//    the last applied entry. The immutable memtable stays readable, and new changes go to a new
//    one.
// 2. `flushBatch` builds the batch in steps.
// 3. The backend commits it atomically (storage/lsm/version-set.ts describes how).
// 4. In the same synchronous step that makes the batch visible, the store drops the memtable and
//    invalidates its keys in the read cache. Reads therefore find each change in exactly one place.
//    With a gap, a history walk would miss changes or report them twice.
//
// Invariant: the backend always holds exactly the effects of the log up to its consistent index.
// This holds because the index commits in the same batch as the data, and a memtable never holds
// part of an entry. Replaying the log from that index then reproduces the state. Splitting a flush
// into several commits would break it, because replay would apply some changes twice.
//
// Memtables are flushed one at a time, oldest first. Each batch is computed against the backend's
// state just before its memtable, since a folded row is read and rewritten whole. If a commit
// fails, the memtable stays in memory and the next flush rebuilds its batch.
//
// A memtable with packed deletes can have more rows than fit in memory. Its rows are produced in
// parts while the backend writes them (`WriteBatch.append`), one table after another and in key
// order. They still commit atomically.

import { StepCounter, type Steps } from "../../../base/async/steps.ts";
import { encodeUint64, latin1Bytes } from "../../../base/bytes.ts";
import { mergeSorted } from "../../../base/collections/merge-sorted.ts";
import { ascending } from "../../../base/collections/sorted-keys.ts";
import { WriteBatch } from "../../storage/backend.ts";
import type { Change } from "../memtable/change.ts";
import type { Memtable } from "../memtable/memtable.ts";
import type { PackedDelete, PackedDeletes } from "../memtable/packed-deletes.ts";
import type { Reader } from "../state/reader.ts";
import type { ImmutableMemtable, StoreState } from "../state/store-state.ts";
import { encodeFolded, encodeMeta } from "../tables/current-table.ts";
import { foldedKeyBytes, rowNameOf } from "../tables/folded-keys.ts";
import type { Chunk } from "../tables/history-chunk.ts";
import { metaKeys } from "../tables/meta-table.ts";
import { isWorthPacking, packChunk } from "../tables/packed-chunk.ts";
import { compareRevisions, type KeyMeta, RowArena, revisionKey } from "../tables/row-codec.ts";
import { type KeyVersion, type VersionSection, versionAt } from "../tables/versions-table.ts";

/** A step must be short even in the first flush, whose code is not optimized yet. */
const rowsPerStep = 64;
const rowsPerPart = 256;
const bytesPerPart = 256 * 1024;

type AnyChange = Change | PackedDelete;

/** The net effect of a memtable on one key. */
interface KeyUpdate extends VersionSection {
  readonly newest: AnyChange;
  /** Whether the backend holds a live version of the key. */
  readonly wasFlushed: boolean;
}

export function* flushBatch(state: StoreState, immutable: ImmutableMemtable): Steps<WriteBatch> {
  const { memtable, counts, index, revision } = immutable;
  const batch = new WriteBatch();
  const work = new StepCounter(rowsPerStep);
  for (const chunk of memtable.chunks()) if (work.endsStep(addChunk(batch, chunk))) yield;
  const { packed, leaseRows } = memtable;
  if (packed) batch.append(() => partsOf(state.reader, memtable, packed));
  else yield* addKeys(state.reader, batch, memtable);
  if (leaseRows.rows > 0) batch.append(() => [leaseRows]);
  for (const rows of [counts, memtable.staged.values()]) {
    for (const { table, key, value } of rows) {
      if (value) batch.put(table, key, value);
      else batch.delete(table, key);
      if (work.endsStep()) yield;
    }
  }
  batch.put("meta", metaKeys.consistentIndex, encodeUint64(index));
  batch.put("meta", metaKeys.revision, encodeUint64(revision));
  return batch;
}

/** Adds a chunk to the `history` table. Returns the work done, in rows. */
function addChunk(batch: WriteBatch, { main, sub, slab, start, end, changes }: Chunk): number {
  const plain = slab.subarray(start, end);
  const packs = isWorthPacking(plain.length, changes);
  batch.put("history", revisionKey(main, sub), packs ? packChunk(plain, main) : plain);
  return packs ? changes : 1;
}

/** Adds the rows of `current` and `versions` for a memtable without packed deletes. */
function* addKeys(reader: Reader, batch: WriteBatch, memtable: Memtable): Steps {
  const arena = new RowArena();
  const work = new StepCounter(rowsPerStep);
  const folded = new Map<string, KeyUpdate[]>();
  for (const newest of memtable.newest.values()) {
    if (work.endsStep()) yield;
    const update = updateOf(chainOf(newest));
    if (update.key.length < foldedKeyBytes) {
      addCurrent(batch, arena, newest.key, update);
      if (update.versions.length > 0) reader.versions.add(batch, arena, update.key, [update]);
      continue;
    }
    const name = rowNameOf(update.key);
    const updates = folded.get(name);
    if (updates) updates.push(update);
    else folded.set(name, [update]);
  }
  for (const [name, updates] of folded) {
    addFoldedCurrent(reader, batch, arena, name, updates);
    addVersions(reader, batch, arena, name, updates);
    if (work.endsStep()) yield;
  }
}

/**
 * Yields the history of the packed deletes, then the rows of `current` and of `versions` for all
 * keys of the memtable.
 */
function* partsOf(reader: Reader, memtable: Memtable, packed: PackedDeletes): Iterable<WriteBatch> {
  const arena = new RowArena();
  yield* inParts(packed.blocks, 1, (part, block) => {
    for (const chunk of block.chunks()) addChunk(part, chunk);
  });
  yield* inParts(updatesByRow(memtable, packed), rowsPerPart, (part, updates) => {
    const first = updates[0] as KeyUpdate;
    if (first.key.length < foldedKeyBytes) addCurrent(part, arena, arena.text(first.key), first);
    else addFoldedCurrent(reader, part, arena, rowNameOf(first.key), updates);
  });
  yield* inParts(updatesByRow(memtable, packed), rowsPerPart, (part, updates) => {
    addVersions(reader, part, arena, rowNameOf((updates[0] as KeyUpdate).key), updates);
  });
}

/**
 * Splits the rows for `items` into batches. A batch ends after `itemsPerPart` items even if it is
 * empty, so that the backend can yield to other work.
 */
function* inParts<Item>(
  items: Iterable<Item>,
  itemsPerPart: number,
  add: (part: WriteBatch, item: Item) => void,
): Iterable<WriteBatch> {
  const work = new StepCounter(itemsPerPart);
  let part = new WriteBatch();
  for (const item of items) {
    add(part, item);
    if (!work.endsStep() && part.bytes < bytesPerPart) continue;
    yield part;
    part = new WriteBatch();
  }
  yield part;
}

/**
 * Yields the updates of all keys in key order, grouped by row name. A group has several updates
 * only if its keys are folded.
 */
function* updatesByRow(memtable: Memtable, packed: PackedDeletes): Iterable<KeyUpdate[]> {
  const sources = [changesInKeyOrder(memtable), ...packed.layers];
  const order = (a: AnyChange, b: AnyChange) =>
    ascending(a.keyText, b.keyText) || compareRevisions(a.main, a.sub, b.main, b.sub);
  let updates: KeyUpdate[] = [];
  let changes: AnyChange[] = [];
  for (const change of mergeSorted<AnyChange>(sources, order)) {
    const key = changes[0]?.keyText;
    if (key !== undefined && key !== change.keyText) {
      updates.push(updateOf(changes));
      changes = [];
      if (key.length < foldedKeyBytes || rowNameOf(key) !== rowNameOf(change.keyText)) {
        yield updates;
        updates = [];
      }
    }
    changes.push(change);
  }
  yield [...updates, updateOf(changes)];
}

function* changesInKeyOrder({ keys, newest }: Memtable): Iterable<Change> {
  for (const key of keys.slice("", undefined, keys.size)) yield* chainOf(newest.get(key) as Change);
}

/** Returns the Change objects of one key in a memtable, oldest first. */
function chainOf(newest: Change): Change[] {
  const changes = [newest];
  for (let older = newest.older; older; older = older.older) changes.push(older);
  return changes.reverse();
}

/**
 * Summarizes all changes to one key in a memtable, given oldest first. The result's `versions` are
 * those that are not live after the flush, also oldest first.
 */
function updateOf(changes: readonly AnyChange[]): KeyUpdate {
  const newest = changes[changes.length - 1] as AnyChange;
  // The memtable's first change replaced the version that the backend holds as current.
  const flushed = (changes[0] as AnyChange).replaced();
  const versions: KeyVersion[] = flushed ? [versionAt(flushed, false)] : [];
  for (const change of changes) if (change !== newest || change.isTombstone) versions.push(change);
  return { key: newest.keyText, versions, newest, wasFlushed: flushed !== undefined };
}

function addCurrent(
  batch: WriteBatch,
  arena: RowArena,
  key: Buffer,
  { newest, wasFlushed }: KeyUpdate,
): void {
  if (!newest.isTombstone) {
    const row = encodeMeta(arena, newest);
    batch.put("current", key, row, wasFlushed ? row.length : undefined);
  } else if (wasFlushed) batch.delete("current", key);
}

/** Reads a folded row, applies the updates to it and writes it back. */
function addFoldedCurrent(
  reader: Reader,
  batch: WriteBatch,
  arena: RowArena,
  name: string,
  updates: readonly KeyUpdate[],
): void {
  const row = reader.current.folded(name);
  for (const { key, newest } of updates) {
    if (newest.isTombstone) row.delete(key);
    else row.set(key, newest);
  }
  const keys: [string, KeyMeta][] = [...row].sort(([a], [b]) => (a < b ? -1 : 1));
  if (keys.length > 0) batch.put("current", latin1Bytes(name), encodeFolded(arena, keys));
  else batch.delete("current", latin1Bytes(name));
}

function addVersions(
  reader: Reader,
  batch: WriteBatch,
  arena: RowArena,
  name: string,
  updates: readonly KeyUpdate[],
): void {
  const sections = updates.filter(({ versions }) => versions.length > 0);
  if (sections.length > 0) reader.versions.add(batch, arena, name, sections);
}
