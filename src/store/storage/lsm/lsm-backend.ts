// The storage engine: a log-structured merge (LSM) tree with size-tiered compaction.
// docs/internals/storage-format.md describes the file format.
//
// Structure. Each table is a list of sorted runs, newest first. A sorted run is a sequence of
// non-overlapping SSTables, each with an index and a Bloom filter, in files that are never
// modified. The manifest lists the runs of all tables. A delete is a tombstone row that shadows the
// key in older runs.
//
// The engine has no memtable or write-ahead log of its own. mvcc's memtable buffers the changes and
// the member's Raft WAL makes them durable, so a second log would only write every change twice.
//
// - Commit. `BatchWriter` sorts the batch and writes a new L0 run for each table that it touches.
//   `VersionSet` installs the runs atomically. Commits stall if compactions fall too far behind.
// - Read. `TableReader` searches the runs from newest to oldest, skips those whose Bloom filter
//   rules the key out, and returns the first row found. A scan merges one cursor per run. Reads are
//   synchronous and use the block cache. `ColdReads` lets callers wait for the disk beforehand.
// - Compaction. `LsmCompactor` merges runs in the background to limit their number and reclaim
//   space. In this folder, "compaction" always means this. MVCC compaction (etcd's Compact) reaches
//   the engine only as ordinary commits that delete or rewrite rows.
//
// Invariants:
//
// 1. The first run that contains a key has its newest row. A commit adds its runs at the front, and
//    a compaction replaces adjacent runs in place. Merging runs that are not adjacent would reorder
//    their rows relative to the runs between them.
// 2. A tombstone is dropped only by a compaction that includes the table's oldest run. Dropping it
//    earlier would resurrect the row that it shadows.
// 3. Files are immutable, so a snapshot is just a version whose files are pinned.
// 4. After corruption is found, the engine writes nothing more. A read that throws may leave its
//    caller's state half updated, and that state must not become durable. An owner that undoes
//    such updates can lift this rule with `toleratesDamage`.

import { join } from "node:path";
import { assert } from "../../../base/assert.ts";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { failpoints } from "../../../base/failpoint.ts";
import { Status, StatusError } from "../../../base/status.ts";
import {
  type Backend,
  type BackendSnapshot,
  type HeldBytes,
  type RowVisitor,
  type ScanRange,
  type ScanVisitor,
  type TableName,
  tableNames,
  type WriteBatch,
} from "../backend.ts";
import { DatabaseDamagedError, writeError } from "../errors.ts";
import { rowKey, rowValue, type ValueView } from "../row.ts";
import { copyDatabase, readArchive, streamDelta, writeArchive } from "./archive.ts";
import { BatchWriter } from "./batch-writer.ts";
import { LsmCompactor, type LsmCompactorDependencies } from "./compaction/lsm-compactor.ts";
import {
  allRuns,
  filesOf,
  garbageOf,
  type SortedRun,
  sumOf,
  type Version,
  versionOf,
} from "./format/version.ts";
import type { ColdReads } from "./read/cold-reads.ts";
import type { RunCursor } from "./read/run-cursor.ts";
import { TableReader } from "./read/table-reader.ts";
import type { Tuning } from "./tuning.ts";
import type { VersionSet } from "./version-set.ts";

export interface LsmBackendDependencies extends Omit<LsmCompactorDependencies, "onDamage"> {
  readonly coldReads: ColdReads;
  readonly onClosed: () => Promise<void>;
}

/** Nominal size of the manifest, which `size` adds to the size of the SSTables. */
const emptyDatabaseBytes = 4096;
/**
 * Space that is about to be reclaimed may stand in for this share of the headroom, so that writes
 * are not refused merely because compactions lag. It is less than the half that a step needs.
 */
const maxReclaimableShare = 0.4;

export class LsmBackend implements Backend {
  onDamage: ((error: Error) => void) | undefined;
  toleratesDamage: (() => boolean) | undefined;
  isReplicated: (() => boolean) | undefined;
  readonly versions: VersionSet;
  readonly #dependencies: LsmBackendDependencies;
  readonly #reader: TableReader;
  readonly #writer: BatchWriter;
  readonly #compactor: LsmCompactor;
  readonly #commits = new SerialQueue();
  /** The result of `size`, cached per version because the quota check calls it on every put. */
  #cachedSize:
    | { readonly version: Version; readonly size: ReturnType<Backend["size"]> }
    | undefined;
  #defragmenting: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #isStalled = false;

  constructor(tuning: Tuning, dependencies: LsmBackendDependencies) {
    this.versions = dependencies.versions;
    this.#dependencies = dependencies;
    this.#reader = new TableReader(this.versions.files);
    // Without a listener, as during a start, damage that costs no rows is left to the scrubber.
    this.versions.files.onBypassed = (error) => this.onDamage && this.reportDamage(error);
    this.#writer = new BatchWriter(tuning, dependencies);
    this.#compactor = new LsmCompactor(tuning, {
      ...dependencies,
      onDamage: (error) => this.#reportIfDamaged(error),
    });
  }

  get(table: TableName, key: Uint8Array): Buffer | undefined {
    return copyOf(this.view(table, key));
  }

  view(table: TableName, key: Uint8Array): Buffer | undefined {
    return this.#view(this.versions.current[table], key);
  }

  locate(table: TableName, key: Uint8Array, isExpected: boolean): ValueView | undefined {
    try {
      return this.#reader.locate(this.versions.current[table], key, isExpected);
    } catch (error) {
      throw this.#reportIfDamaged(error);
    }
  }

  get isCold(): boolean {
    return this.#dependencies.coldReads.isCold;
  }

  get isBlockingCostly(): boolean {
    return this.#dependencies.coldReads.isBlockingCostly;
  }

  whenResponsive(): Promise<void> | undefined {
    return this.#dependencies.diskMonitor?.whenResponsive();
  }

  prefetch(read: () => void, isUrgent: boolean): Promise<void> | undefined {
    return this.#dependencies.coldReads.prefetch(read, isUrgent);
  }

  scan(table: TableName, range: ScanRange, visit: ScanVisitor): void {
    this.#scan(this.versions.current, table, range, (row) => visit(rowKey(row), rowValue(row)));
  }

  scanRows(table: TableName, range: ScanRange, visit: RowVisitor): void {
    this.#scan(this.versions.current, table, range, visit, true);
  }

  scanKeys(table: TableName, range: ScanRange, visit: (key: Buffer) => boolean | undefined): void {
    this.#scan(this.versions.current, table, range, (row) => visit(rowKey(row)));
  }

  commit(batch: WriteBatch, onVisible?: () => void): Promise<void> {
    return this.#wrapWriteError(this.#commits.run(() => this.#commit(batch, onVisible)));
  }

  snapshot(): BackendSnapshot {
    const { current: version, files } = this.versions;
    let release: (() => void) | undefined = this.versions.hold();
    return {
      get: (table, key) => copyOf(this.#view(version[table], key)),
      scan: (table, range, visit) =>
        this.#scan(version, table, range, (row) => visit(rowKey(row), rowValue(row))),
      scanRows: (table, range, visit) => this.#scan(version, table, range, visit, true),
      writeArchive: (path, signal, disk = this.#dependencies.disk) =>
        writeArchive(version, files, { disk, path, signal }).catch(async (error: unknown) => {
          await disk.remove(path).catch(() => {}); // the next start removes any leftover
          throw writeError(this.#reportIfDamaged(error), path);
        }),
      streamDelta: (held, signal) => this.#streamDelta(version, held, signal),
      close: () => {
        release?.();
        release = undefined;
      },
    };
  }

  async *#streamDelta(
    version: Version,
    held: HeldBytes,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    try {
      yield* streamDelta(version, this.versions.files, held, {
        disk: this.#dependencies.disk,
        signal,
      });
    } catch (error) {
      // After an abort, the files may have been closed or removed during the read.
      throw signal.aborted ? signal.reason : this.#reportIfDamaged(error);
    }
  }

  readArchive(path: string, signal?: AbortSignal): Promise<void> {
    return this.#fill(readArchive, path, signal);
  }

  copyDatabase(path: string, signal?: AbortSignal): Promise<void> {
    return this.#fill(copyDatabase, path, signal);
  }

  #fill(read: typeof readArchive, path: string, signal: AbortSignal | undefined): Promise<void> {
    const { versions, disk } = this.#dependencies;
    assert(
      !versions.isWritten && allRuns(versions.current).length === 0,
      "only an empty database can be filled",
    );
    return this.#wrapWriteError(
      versions.change(async () => {
        const version = await read(versions.folder, { disk, path, signal });
        return () => version;
      }),
    );
  }

  replaceTables(tables: readonly TableName[], batch: WriteBatch): Promise<void> {
    assert(!this.versions.isWritten, "tables can only be replaced before compactions begin");
    return this.versions.change(async (number) => {
      const edit = await this.#writer.write(batch, number);
      return (version) =>
        edit(versionOf((table) => (tables.includes(table) ? [] : version[table])));
    });
  }

  reportDamage(error: Error): void {
    this.#reportIfDamaged(error);
  }

  tableFiles(): ReadonlyMap<string, number> {
    const { current, folder } = this.versions;
    return new Map(
      [...filesOf(allRuns(current))].map(([name, bytes]) => [join(folder, name), bytes]),
    );
  }

  async repairManifest(): Promise<string | undefined> {
    const problem = await this.versions.checkManifest();
    if (problem === undefined) return undefined;
    await this.#wrapWriteError(this.versions.change(async () => (version) => version));
    return `${this.versions.path} was damaged and has been rewritten: ${problem}`;
  }

  restoreFiles(): Promise<string | undefined> {
    return this.versions.restoreFiles();
  }

  deferReclaim(): void {
    this.#compactor.deferReclaim();
  }

  reclaim(): void {
    void this.#compactor.reclaim();
  }

  headroomBytes(unflushedBytes: number, freeBytes?: number): number {
    const bytes = this.#compactor.headroomBytes(unflushedBytes, freeBytes);
    const reclaimableBytes = garbageOf(this.versions.current.history) + this.#compactor.outputBytes;
    return bytes - Math.min(reclaimableBytes, maxReclaimableShare * (bytes - unflushedBytes));
  }

  fileBytes(): number {
    return emptyDatabaseBytes + this.versions.files.bytes + this.#compactor.outputBytes;
  }

  noteLatency(ms: number): void {
    this.#compactor.noteLatency(ms);
  }

  get compactionState(): "idle" | "running" | "stalling" {
    if (!this.#compactor.isRunning) return "idle";
    return this.#isStalled ? "stalling" : "running";
  }

  size(): ReturnType<Backend["size"]> {
    const version = this.versions.current;
    if (this.#cachedSize?.version !== version) {
      const totalBytes = emptyDatabaseBytes + sumOf(allRuns(version), "bytes");
      const inUseBytes = tableNames.reduce(
        (left, table) => left - garbageOf(version[table]),
        totalBytes,
      );
      this.#cachedSize = { version, size: { totalBytes, inUseBytes } };
    }
    return this.#cachedSize.size;
  }

  defragment(signal?: AbortSignal): Promise<void> {
    this.#defragmenting ??= this.#wrapWriteError(this.#defragment(signal)).finally(() => {
      this.#defragmenting = undefined;
    });
    return this.#defragmenting;
  }

  /**
   * Stops all writing, so that another database can take over this one's path. Reads continue to
   * work.
   */
  async retire(): Promise<void> {
    await this.#commits.whenIdle();
    await this.#compactor.close();
    await this.versions.freeze();
  }

  close(): Promise<void> {
    this.#closing ??= this.retire()
      .then(() => this.versions.files.close())
      .then(this.#dependencies.onClosed);
    return this.#closing;
  }

  async #commit(batch: WriteBatch, onVisible: (() => void) | undefined): Promise<void> {
    this.#isStalled = true;
    await this.#compactor.whenWritable().finally(() => {
      this.#isStalled = false;
    });
    await failpoints.beforeStartDBTxn?.reach();
    await this.versions.change(
      async (number) => {
        failpoints.afterStartDBTxn?.reachSync();
        const edit = await this.#writer.write(batch, number, this.#compactor.commitTuning);
        failpoints.beforeCommit?.reachSync();
        return edit;
      },
      async (makeVisible) => {
        await failpoints.afterCommit?.reach();
        failpoints.beforeWritebackBuf?.reachSync();
        makeVisible();
        onVisible?.();
        failpoints.afterWritebackBuf?.reachSync();
      },
    );
    void this.#compactor.afterCommit();
  }

  async #defragment(signal: AbortSignal | undefined): Promise<void> {
    failWith(await failpoints.defragOpenFileError?.reach());
    await failpoints.defragBeforeCopy?.reach();
    failWith(await failpoints.defragdbFail?.reach());
    signal?.throwIfAborted();
    await this.#compactor.compactAll(signal);
    await failpoints.defragBeforeRename?.reach();
  }

  #wrapWriteError(work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => Promise.reject(writeError(error, this.versions.path)));
  }

  #view(runs: readonly SortedRun[], key: Uint8Array): Buffer | undefined {
    try {
      return this.#reader.view(runs, key);
    } catch (error) {
      throw this.#reportIfDamaged(error);
    }
  }

  #scan(
    version: Version,
    table: TableName,
    range: ScanRange,
    visit: (row: RunCursor) => boolean | undefined,
    withTombstones = false,
  ): void {
    try {
      const wasted = this.#reader.scan(version[table], range, visit, withTombstones);
      if (wasted > 0 && version === this.versions.current) this.#compactor.noteWaste(table, wasted);
    } catch (error) {
      throw this.#reportIfDamaged(error);
    }
  }

  #reportIfDamaged(error: unknown): unknown {
    if (error instanceof DatabaseDamagedError) {
      if (!this.toleratesDamage?.()) void this.versions.freeze(error);
      // Notify asynchronously, because the code that called the read may be in the middle of an
      // update.
      queueMicrotask(() => this.onDamage?.(error));
      // An owner that does not tolerate damage stops serving, so its client should try elsewhere too.
      if (this.isReplicated?.() || this.toleratesDamage?.() === false)
        return new DatabaseDamagedError(
          error.file,
          error.offsetBytes,
          error.problem,
          Status.UNAVAILABLE,
        );
    }
    return error;
  }
}

function copyOf(view: Buffer | undefined): Buffer | undefined {
  return view && Buffer.from(view);
}

function failWith(text: string | undefined): void {
  if (text !== undefined) throw new StatusError(Status.UNKNOWN, text);
}
