// Builds a database from the rows of etcd's `key` bucket, given in revision order. The result has
// the same tables and row formats as if every change had been applied and flushed. Rows that etcd
// could not have written are rejected: those out of order, and those whose KeyValue contradicts
// their revision.
//
// Rows are processed in groups, and memory is bounded by the keys of one group. Each group's keys
// are written in key order.
//
// A partly built database is not valid. The caller must rename it into place only after `finish`.

import type { Steps } from "../../../base/async/steps.ts";
import { copyRange, encodeUint64, readUint32, readUint64 } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { type Backend, scanRows, type TableName, WriteBatch } from "../../storage/backend.ts";
import { CurrentTable, encodeFolded, maxMetaBytes, writeMeta } from "../tables/current-table.ts";
import { foldedKeyBytes, isFolded, rowNameOf } from "../tables/folded-keys.ts";
import { CountsBuilder } from "../tables/key-counts.ts";
import { metaKeys, type StoreMetadata } from "../tables/meta-table.ts";
import { compareRevisions, type KeyMeta, RowArena } from "../tables/row-codec.ts";
import { type VersionSection, VersionsTable } from "../tables/versions-table.ts";
import { ChunkWriter } from "./chunk-writer.ts";
import { exportedKeyBytes, tombstoneMark, underscore } from "./history-export.ts";
import { ImportedKey, ImportedKeys } from "./imported-keys.ts";

/** Default number of rows in a group, whose keys are sorted and written together. */
const defaultGroupRows = 65_536;
/** A group keeps its keys in memory, so a long key counts as one more row for every this many bytes. */
const keyBytesPerRow = 256;
/**
 * Limits on one commit. The keys of a group usually fit in one, and so form one sorted run. Its
 * history is large enough for LSM compactions to move the file instead of rewriting it.
 */
const maxCommitOperations = 2 * defaultGroupRows;
const maxCommitBytes = 4 * 1024 * 1024;
const keysPerStep = 256;
const chunkBytesPerWrite = 256 * 1024;
const maxCommitsInFlight = 2;
const countedKeysPerStep = 1024;

export interface ImporterOptions {
  readonly groupRows?: number;
  /** Encodes the rows of the `leaseKeys` table. */
  readonly leaseKeys: LeaseKeyNames;
  /** Yields to other work on the event loop. */
  readonly pause: () => Promise<void>;
}

export interface LeaseKeyNames {
  has(lease: bigint): boolean;
  /** Returns the row that attaches a key (latin1) to an existing lease. */
  add(lease: bigint, key: string): { readonly name: Buffer; readonly value: Buffer };
  /** Returns the name of the row to delete when a key is detached from a lease. */
  remove(lease: bigint, key: string): Buffer;
}

export class StoreImporter {
  readonly #backend: Backend;
  readonly #options: ImporterOptions;
  readonly #groupRows: number;
  readonly #current: CurrentTable;
  readonly #versions: VersionsTable;
  readonly #chunks = new ChunkWriter();
  readonly #keys: ImportedKeys;
  readonly #rowKey = new ScratchBytes(foldedKeyBytes);
  readonly #rowValue = new ScratchBytes(maxMetaBytes);
  readonly #view = new KeyValueView();
  #rowsInGroup = 0;
  #main = 0;
  #sub = -1;
  #batch = new WriteBatch();
  #arena = new RowArena();
  readonly #commitsInFlight: Promise<void>[] = [];

  /** `backend` must be empty. */
  constructor(backend: Backend, options: ImporterOptions) {
    this.#backend = backend;
    this.#options = options;
    this.#groupRows = options.groupRows ?? defaultGroupRows;
    this.#keys = new ImportedKeys(this.#groupRows);
    this.#current = new CurrentTable(backend);
    this.#versions = new VersionsTable(backend);
  }

  /**
   * Adds a copy of the next row: its revision key and its KeyValue at source[start, end). Returns
   * true if the caller must await `write` before adding another. Throws a StatusError if the row is
   * invalid.
   */
  add(key: Uint8Array, source: Buffer, start: number, end: number): boolean {
    this.#readRevision(key);
    const isTombstone = key.length > exportedKeyBytes;
    const view = this.#readKeyValue(source, start, end, isTombstone);
    const keyBytes = view.keyEnd - view.keyStart;
    const chunks = this.#chunks;
    if (keyBytes === 0) {
      // etcdutl writes a row with an empty key to bump the revision of restored data. It belongs in
      // history, but to no key.
      chunks.add(source, start, end, this.#main, this.#sub, isTombstone, undefined);
    } else {
      const id = this.#keys.names.add(source, view.keyStart, view.keyEnd);
      let imported = this.#keys.get(id);
      const replaced = imported ? liveOf(imported) : this.#flushed(id, view, isTombstone);
      chunks.add(source, start, end, this.#main, this.#sub, isTombstone, replaced);
      if (imported) imported.replace();
      else imported = new ImportedKey(id, replaced);
      this.#recordChange(imported, view, isTombstone);
    }
    this.#rowsInGroup += 1 + Math.floor(keyBytes / keyBytesPerRow);
    if (this.#keys.names.isCrowded) this.#rowsInGroup = this.#groupRows;
    return chunks.sizeBytes >= chunkBytesPerWrite || this.#rowsInGroup >= this.#groupRows;
  }

  /** Writes the buffered rows. It waits for the disk only while too many commits are in flight. */
  async write(): Promise<void> {
    for (const { key, value } of this.#chunks.take()) this.#batch.put("history", key, value);
    if (this.#isFull) await this.#commit();
    else await this.#options.pause();
    if (this.#rowsInGroup >= this.#groupRows) await this.#writeKeys();
  }

  /** Writes an already encoded row of another table. */
  async put(table: TableName, key: Uint8Array, value: Uint8Array): Promise<void> {
    this.#batch.put(table, key, value);
    if (this.#isFull) await this.#commit();
    else if (this.#batch.rows % keysPerStep === 0) await this.#options.pause();
  }

  /**
   * Writes the remaining rows, the key counts and the metadata. Resolves when everything is
   * committed.
   */
  async finish(metadata: StoreMetadata): Promise<void> {
    this.#chunks.close();
    await this.write();
    await this.#writeKeys();
    await this.#writeCounts();
    const { scheduledCompaction: scheduled, finishedCompaction: finished } = metadata;
    const batch = this.#batch;
    batch.put("meta", metaKeys.consistentIndex, encodeUint64(metadata.consistentIndex));
    batch.put("meta", metaKeys.revision, encodeUint64(revisionOf(metadata, this.#main)));
    if (scheduled >= 0) batch.put("meta", metaKeys.scheduledCompaction, encodeUint64(scheduled));
    if (finished >= 0) batch.put("meta", metaKeys.finishedCompaction, encodeUint64(finished));
    await this.#commit();
    await this.#awaitCommits();
  }

  #readRevision(key: Uint8Array): void {
    const isMarked = key.length === exportedKeyBytes + 1 && key[exportedKeyBytes] === tombstoneMark;
    const isWhole = key.length === exportedKeyBytes || isMarked;
    // A main revision must be below 2^53 to be exact, and a sub-revision must fit in the 32 bits
    // that a chunk's key has for it.
    if (!isWhole || key[8] !== underscore || readUint32(key, 0) >= 0x20_0000) throw badKey(key);
    const main = readUint64(key, 0);
    if (main === 0 || readUint32(key, 9) !== 0) throw badKey(key);
    const sub = readUint32(key, 13);
    if (compareRevisions(main, sub, this.#main, this.#sub) <= 0)
      throw badKey(key, "it is out of order");
    this.#main = main;
    this.#sub = sub;
  }

  #readKeyValue(source: Buffer, start: number, end: number, isTombstone: boolean): KeyValueView {
    let view: KeyValueView;
    try {
      view = this.#view.read(source, start, end);
    } catch {
      throw badRow(this.#main, this.#sub, "its value cannot be decoded");
    }
    if (view.keyEnd === view.keyStart && start === end) return view;
    const { modRevision, createRevision, version } = view;
    const fits =
      view.keyEnd > view.keyStart &&
      (isTombstone ||
        (modRevision === this.#main &&
          createRevision > 0 &&
          createRevision <= modRevision &&
          version > 0 &&
          Number.isSafeInteger(version)));
    if (!fits) throw badRow(this.#main, this.#sub, "its value does not match its revision");
    return view;
  }

  /**
   * Returns the key's live version in the database. A put at version 1 skips the lookup, because
   * the key was not live before it.
   */
  #flushed(id: number, view: KeyValueView, isTombstone: boolean): KeyMeta | undefined {
    return isTombstone || view.version > 1 ? this.#current.get(this.#keys.textOf(id)) : undefined;
  }

  #recordChange(imported: ImportedKey, view: KeyValueView, isTombstone: boolean): void {
    imported.main = this.#main;
    imported.sub = this.#sub;
    imported.chunkMain = this.#chunks.chunkMain;
    imported.chunkSub = this.#chunks.chunkSub;
    imported.isTombstone = isTombstone;
    imported.create = view.createRevision;
    imported.version = view.version;
    imported.lease = view.lease;
    this.#keys.set(imported);
  }

  /** Writes the rows for the current group's keys in key order, and clears the group. */
  async #writeKeys(): Promise<void> {
    this.#rowsInGroup = 0;
    await this.#commit();
    for (const _ of this.#addKeyRows()) {
      if (this.#isFull) await this.#commit();
      else await this.#options.pause();
    }
    this.#keys.clear();
    await this.#commit();
    // Wait for the commits, because the next group looks up the rows that this one wrote.
    await this.#awaitCommits();
  }

  *#addKeyRows(): Steps {
    const { names } = this.#keys;
    const order = yield* names.sorted();
    // Keys that share a folded row are adjacent, so collect them and write the row once.
    let folded: ImportedKey[] = [];
    let foldedName = "";
    for (let at = 0; at < order.length; at++) {
      const id = order[at] as number;
      const key = this.#keys.get(id) as ImportedKey;
      const isLong = names.startOf(id + 1) - names.startOf(id) >= foldedKeyBytes;
      const name = isLong ? rowNameOf(this.#keys.textOf(id)) : "";
      if (name !== foldedName && folded.length > 0) {
        this.#writeFolded(foldedName, folded);
        folded = [];
      }
      foldedName = name;
      this.#writeLease(key);
      if (isLong) folded.push(key);
      else this.#writeKey(key);
      if (this.#isFull || (at + 1) % keysPerStep === 0) yield;
    }
    if (folded.length > 0) this.#writeFolded(foldedName, folded);
  }

  #writeKey(key: ImportedKey): void {
    const { names } = this.#keys;
    const start = names.startOf(key.id);
    const end = names.startOf(key.id + 1);
    // The batch copies keys and short values, so their buffers can be reused.
    const name = this.#rowKey.front(copyRange(names.bytes, start, end, this.#rowKey.bytes, 0));
    if (!key.isTombstone) {
      const value = this.#rowValue.front(writeMeta(this.#rowValue.bytes, 0, key));
      this.#batch.put("current", name, value);
    } else if (key.flushed) {
      this.#batch.delete("current", name);
    }
    const versions = key.takeEarlier();
    if (versions.length === 0) return;
    const text = this.#keys.textOf(key.id);
    this.#versions.add(this.#batch, this.#arena, text, [{ key: text, versions }]);
  }

  #writeFolded(name: string, keys: readonly ImportedKey[]): void {
    const row = this.#current.folded(name);
    const sections: VersionSection[] = [];
    for (const key of keys) {
      const text = this.#keys.textOf(key.id);
      if (key.isTombstone) row.delete(text);
      else row.set(text, key);
      const versions = key.takeEarlier();
      if (versions.length > 0) sections.push({ key: text, versions });
    }
    const live = [...row].sort(([a], [b]) => (a < b ? -1 : 1));
    const rowKey = this.#arena.text(name);
    if (live.length > 0) this.#batch.put("current", rowKey, encodeFolded(this.#arena, live));
    else this.#batch.delete("current", rowKey);
    if (sections.length > 0) this.#versions.add(this.#batch, this.#arena, name, sections);
  }

  #writeLease(key: ImportedKey): void {
    const oldLease = key.flushed ? key.flushed.lease : 0n;
    const newLease = key.isTombstone ? 0n : key.lease;
    if (oldLease === newLease) return;
    const { leaseKeys } = this.#options;
    const text = this.#keys.textOf(key.id);
    if (oldLease !== 0n && leaseKeys.has(oldLease)) {
      this.#batch.delete("leaseKeys", leaseKeys.remove(oldLease, text));
    }
    if (newLease === 0n || !leaseKeys.has(newLease)) return;
    const { name, value } = leaseKeys.add(newLease, text);
    this.#batch.put("leaseKeys", name, value);
  }

  async #writeCounts(): Promise<void> {
    const counts = new CountsBuilder();
    let start: Buffer | undefined = Buffer.alloc(0);
    while (start) {
      const range: { start: Buffer; limit: number } = { start, limit: countedKeysPerStep };
      let names = 0;
      let last: string | undefined;
      scanRows(this.#backend, "current", range, (row) => {
        if (++names === countedKeysPerStep) last = row.key.latin1Slice(0, row.keyLength);
        if (row.isTombstone || (row.keyLength < foldedKeyBytes && counts.tryAddUnnamed()))
          return true;
        const name = row.key.latin1Slice(0, row.keyLength);
        if (!isFolded(name)) counts.add(name);
        else for (const text of this.#current.folded(name).keys()) counts.add(text);
        return true;
      });
      start = names < countedKeysPerStep ? undefined : Buffer.from(`${last}\0`, "latin1");
      await this.#options.pause();
    }
    for (const { table, key, value } of counts.finish()) {
      await this.put(table, key, value as Uint8Array);
    }
  }

  get #isFull(): boolean {
    const { rows, bytes } = this.#batch;
    return rows >= maxCommitOperations || bytes >= maxCommitBytes;
  }

  async #commit(): Promise<void> {
    if (this.#batch.rows > 0) {
      const committed = this.#backend.commit(this.#batch);
      committed.catch(() => {}); // the error surfaces when the promise is awaited
      this.#commitsInFlight.push(committed);
      this.#batch = new WriteBatch();
      this.#arena = new RowArena();
    }
    while (this.#commitsInFlight.length >= maxCommitsInFlight) await this.#commitsInFlight.shift();
    await this.#options.pause();
  }

  async #awaitCommits(): Promise<void> {
    for (let oldest = this.#commitsInFlight.shift(); oldest; oldest = this.#commitsInFlight.shift())
      await oldest;
  }
}

/** A reusable buffer that keeps its views, because creating a view costs more than writing a row. */
class ScratchBytes {
  readonly bytes: Buffer;
  readonly #fronts: Buffer[] = [];

  constructor(maxBytes: number) {
    this.bytes = Buffer.alloc(maxBytes);
  }

  front(length: number): Buffer {
    this.#fronts[length] ??= this.bytes.subarray(0, length);
    return this.#fronts[length];
  }
}

function liveOf(key: ImportedKey): ImportedKey | undefined {
  return key.isTombstone ? undefined : key;
}

/**
 * Returns the store's revision after the import. Compaction may have removed the rows of the last
 * revision, but that revision must still never be reused.
 */
function revisionOf(metadata: StoreMetadata, lastMain: number): number {
  return Math.max(
    1,
    metadata.revision,
    lastMain,
    metadata.scheduledCompaction,
    metadata.finishedCompaction,
  );
}

function badKey(key: Uint8Array, problem = "it is not a revision"): StatusError {
  const text = Buffer.from(key.subarray(0, 32)).toString("hex");
  return new StatusError(
    Status.DATA_LOSS,
    `The bucket "key" has an invalid row ${text}: ${problem}`,
  );
}

function badRow(main: number, sub: number, problem: string): StatusError {
  return new StatusError(
    Status.DATA_LOSS,
    `The bucket "key" has an invalid row at revision ${main}, ${sub}: ${problem}`,
  );
}
