// The interface of the ordered, transactional key-value store that mvcc/, lease/ and auth/ keep
// their state in.
//
// Reads are synchronous and see the last committed batch. Writes are batches that commit atomically
// and asynchronously. The LSM tree in lsm/ and `MemoryBackend` implement the interface, and the
// same contract suite tests both.

import { assert } from "../../base/assert.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Disk } from "../../io/disk/disk.ts";
import type { TimeSlicer } from "../../io/time/time-slicer.ts";
import { BatchRows, type RowSlot } from "./batch-rows.ts";
import type { Row, ValueView } from "./row.ts";

/** The tables of a member's database. */
export const tableNames = [
  "current", // live user key -> revisions, version, lease and the location of its value in `history`
  "history", // first revision -> chunk of consecutive changes, each with its encoded mvccpb.KeyValue
  "versions", // user key + revision -> locations of the key's earlier versions in `history`
  "counts", // lower bound of a key range -> number of live keys up to the next bound
  "lease", // lease id -> encoded leasepb.Lease
  "leaseKeys", // lease id + user key -> empty value
  "meta", // consistent index, term, conf state, MVCC compaction revisions and digests, members, alarms
  "auth", // this table and the next two mirror etcd's buckets of the same names
  "authUsers",
  "authRoles",
] as const;

export type TableName = (typeof tableNames)[number];

/** A half-open range of keys in byte order. A missing bound leaves that side unbounded. */
export interface ScanRange {
  readonly start?: Uint8Array;
  /** Exclusive upper bound. */
  readonly end?: Uint8Array;
  /** Scans in descending order. `start` is still the lower bound and `end` the upper bound. */
  readonly reverse?: boolean;
  readonly limit?: number;
}

/**
 * Receives each entry of a scan, and returns false to stop the scan. The buffers are valid only
 * during the call.
 */
export type ScanVisitor = (key: Buffer, value: Buffer) => boolean | undefined;

export type RowVisitor = (row: Readonly<Row<Buffer>>) => boolean | undefined;

/**
 * Maximum length of a key in any table. Callers must map longer keys to shorter ones, as mvcc's
 * folded keys do.
 */
export const maxBackendKeyBytes = 1978;

/**
 * A member's database. A read that finds corruption throws a StatusError with DATA_LOSS. Only the
 * on-disk implementation has the optional members.
 */
export interface Backend {
  /** Called when a read or a background task finds corruption. */
  onDamage?: ((error: Error) => void) | undefined;

  /** Unless this returns true when corruption is found, no commit succeeds afterwards. */
  toleratesDamage?: (() => boolean) | undefined;

  /** If this returns true, a read that finds corruption fails with UNAVAILABLE, so that it is retried. */
  isReplicated?: (() => boolean) | undefined;

  /** Treats corruption that the caller has found as if a read had found it. */
  reportDamage?(error: Error): void;

  /** Returns the path and size of each file that holds rows of the last committed state. */
  tableFiles?(): ReadonlyMap<string, number>;

  /** Like `commit`, but first empties `tables` without reading them. It must be the first write. */
  replaceTables?(tables: readonly TableName[], batch: WriteBatch): Promise<void>;

  /** Rewrites the manifest if it is damaged on the disk, and then resolves to the finding. */
  repairManifest?(): Promise<string | undefined>;

  /** Implements `VersionSet.restoreFiles`. */
  restoreFiles?(): Promise<string | undefined>;

  /**
   * Returns the value of `key` in the last committed state, or undefined. The buffer is a copy that
   * the caller may keep.
   */
  get(table: TableName, key: Uint8Array): Buffer | undefined;

  /**
   * Like `get`, but without the copy. The result is valid only until the next call on any backend,
   * and only up to its `length`. It may be the front of a larger, reused buffer, so read it by
   * index or with `subarray` and never pass it on whole.
   */
  view(table: TableName, key: Uint8Array): Buffer | undefined;

  /**
   * Like `view`, but allocates nothing. `isExpected` is a hint that the key almost always exists.
   */
  locate?(table: TableName, key: Uint8Array, isExpected: boolean): ValueView | undefined;

  /** Whether reads have recently waited for the disk, so that callers should use `prefetch`. */
  readonly isCold?: boolean;
  /** Whether small writes and key scans should also prefetch. */
  readonly isBlockingCostly?: boolean;

  /**
   * Returns a promise while the disk is stalled, which resolves when it responds again. Background
   * work that cannot prefetch awaits it before each step.
   */
  whenResponsive?(): Promise<void> | undefined;

  /**
   * Loads what `read` reads from this backend without blocking the event loop. Returns undefined if
   * there is nothing to wait for, and otherwise a promise that never rejects.
   *
   * `read` is called once now, and possibly several times in later turns of the event loop, even
   * after the backend was closed. An exception from the backend can abort any call, so `read` must
   * have no side effects. Urgent loads go ahead of others.
   */
  prefetch?(read: () => void, isUrgent: boolean): Promise<void> | undefined;

  /**
   * Visits the entries of the last committed state in key order. The scan is synchronous and holds
   * no snapshot after it returns.
   */
  scan(table: TableName, range: ScanRange, visit: ScanVisitor): void;

  /**
   * Like `scan`, but does not allocate two Buffers per row. It also visits tombstones that LSM
   * compaction has not dropped yet, so that `limit` bounds the work.
   */
  scanRows?(table: TableName, range: ScanRange, visit: RowVisitor): void;

  /** Like `scan`, but passes only the keys to the visitor. */
  scanKeys(table: TableName, range: ScanRange, visit: (key: Buffer) => boolean | undefined): void;

  /**
   * Commits `batch` atomically, and resolves when it is durable on disk and visible to `get` and
   * `scan`. Batches commit in the order of the calls. `onVisible` is called synchronously at the
   * moment that reads start to see the batch.
   *
   * Rejects with a StatusError if the disk fails or is full. No part of the batch is visible in
   * that case.
   */
  commit(batch: WriteBatch, onVisible?: () => void): Promise<void>;

  /**
   * Returns a consistent view of the last committed state. Later commits do not affect it. The
   * caller must close it.
   */
  snapshot(): BackendSnapshot;

  /**
   * Returns the size of the last committed state, and an estimate of the bytes that belong to rows
   * that are neither overwritten nor deleted.
   */
  size(): { readonly totalBytes: number; readonly inUseBytes: number };

  /**
   * Returns the size of the files. Unlike `size`, it includes files that only a snapshot still reads,
   * and the output of compactions in progress.
   */
  fileBytes?(): number;

  /**
   * Returns all reclaimable space to the file system without blocking reads or writes. It may
   * temporarily need as much free disk space as the live data takes. On failure it rejects with a
   * StatusError or the signal's reason, and no row has changed.
   */
  defragment(signal?: AbortSignal): Promise<void>;

  /**
   * Announces a series of deletes. Until `reclaim` is called, the backend postpones most LSM
   * compactions that only reclaim space, because the next deletes would make them obsolete.
   */
  deferReclaim?(): void;

  /**
   * Ends a series of deletes. If they left much garbage, the backend reclaims the space in the
   * background.
   */
  reclaim?(): void;

  /**
   * Returns the free disk space that the backend needs to commit `unflushedBytes`, and then to delete
   * data and reclaim its space. `freeBytes` limits the part for deletes, and defaults to the backend's
   * last measurement.
   */
  headroomBytes?(unflushedBytes: number, freeBytes?: number): number;

  /** Fills an empty database from an archive. Rejects with a StatusError. */
  readArchive?(path: string, signal?: AbortSignal): Promise<void>;

  /** Fills an empty database from the closed one at `path`, with hard links where possible. */
  copyDatabase?(path: string, signal?: AbortSignal): Promise<void>;

  /**
   * Reports the latency of a recent WAL write. The backend throttles its background work when this
   * latency rises.
   */
  noteLatency?(ms: number): void;

  /** Whether the engine's own compactions are running, and whether a commit is waiting for them. */
  readonly compactionState?: "idle" | "running" | "stalling";

  close(): Promise<void>;
}

/** Returns whether a read has thrown `error` because it found corruption. */
export function isDataLoss(error: unknown): error is StatusError {
  // A DatabaseDamagedError, which has a finding, may carry a retryable code instead.
  return error instanceof StatusError && (error.code === Status.DATA_LOSS || "finding" in error);
}

/** Calls `Backend.locate`, or emulates it with `view` if the backend lacks it. */
export function locate(
  backend: ReadableTables,
  table: TableName,
  key: Uint8Array,
  isExpected: boolean,
): ValueView | undefined {
  if (backend.locate) return backend.locate(table, key, isExpected);
  const bytes = backend.view(table, key);
  return bytes && { bytes, valueStart: 0, valueEnd: bytes.length };
}

/** Calls `Backend.scanRows`, or emulates it with `scan` if the backend lacks it. */
export function scanRows(
  backend: Pick<Backend, "scan" | "scanRows">,
  table: TableName,
  range: ScanRange,
  visit: RowVisitor,
): void {
  if (backend.scanRows) return backend.scanRows(table, range, visit);
  backend.scan(table, range, (key, source) =>
    visit({
      key,
      keyLength: key.length,
      isTombstone: false,
      source,
      valueStart: 0,
      valueEnd: source.length,
    }),
  );
}

/** The read-only interface that a database, a snapshot and an archive have in common. */
export type Tables = Pick<Backend, "get" | "scan">;

/** The reads that the MVCC tables need. */
export type ReadableTables = Tables & Pick<Backend, "view" | "locate" | "scanRows">;

/** The number of leading bytes that a receiver already has of each file, by the file's id. */
export type HeldBytes = Readonly<Record<string, number>>;

export interface BackendSnapshot extends Tables, Pick<Backend, "scanRows"> {
  /**
   * Copies the snapshot's files into one new archive file, on `disk` if one is given, and resolves
   * to the archive's size. Removes the partial file on failure.
   */
  writeArchive?(path: string, signal?: AbortSignal, disk?: Disk): Promise<number>;
  /** Yields the files except for `held`. A chunk is valid until the next one is requested. */
  streamDelta?(held: HeldBytes, signal: AbortSignal): AsyncIterable<Uint8Array>;
  close(): void;
}

/**
 * An ordered list of puts and deletes, in which the last operation on a key wins. The batch copies
 * all keys, and values of up to 256 bytes. It keeps references to longer values.
 *
 * `replacedBytes` is the approximate length of the key's previous value, if the caller knows it.
 * The backend uses it to estimate garbage, both for `size` and to schedule LSM compactions.
 */
export class WriteBatch {
  readonly tables = new Map<TableName, BatchRows>();
  /** `rows` and `bytes` do not count appended parts. */
  rows = 0;
  bytes = 0;
  /** Paces the commit, which otherwise takes ordinary time slices. */
  pace: TimeSlicer | undefined;
  readonly #appended: (() => Iterable<WriteBatch>)[] = [];

  put(table: TableName, key: Uint8Array, value: Uint8Array, replacedBytes = -1): void {
    this.#add(table, key, value, replacedBytes);
  }

  delete(table: TableName, key: Uint8Array, replacedBytes = -1): void {
    this.#add(table, key, undefined, replacedBytes);
  }

  /**
   * Adds rows that are produced during the commit, so that they need not be in memory all at once. They commit atomically
   * with this batch and follow its own rows. `produce` may read the backend, and sees the state before the commit.
   * Parts are cheapest to write when they continue one table in ascending key order.
   */
  append(produce: () => Iterable<WriteBatch>): void {
    this.#appended.push(produce);
  }

  /** Yields this batch and then its appended parts. */
  *parts(): Iterable<WriteBatch> {
    yield this;
    for (const produce of this.#appended) for (const part of produce()) yield* part.parts();
  }

  /** The rows of all parts, table by table within a part. The list is built on every access. */
  get operations(): WriteOperation[] {
    const slot = newRowSlot();
    const tables = [...this.parts()].flatMap((part) => [...part.tables]);
    return tables.flatMap(([table, rows]) =>
      Array.from({ length: rows.count }, (_, row) => {
        rows.read(row, slot);
        const value = slot.isTombstone
          ? undefined
          : slot.source.subarray(slot.valueStart, slot.valueEnd);
        return { table, key: Buffer.from(slot.key.subarray(0, slot.keyLength)), value };
      }),
    );
  }

  #add(table: TableName, key: Uint8Array, value: Uint8Array | undefined, replacedBytes: number) {
    assert(
      key.length > 0 && key.length <= maxBackendKeyBytes,
      "key length is out of range for the backend",
    );
    const rows = this.tables.get(table) ?? new BatchRows();
    if (rows.count === 0) this.tables.set(table, rows);
    rows.add(key, value, replacedBytes);
    this.rows++;
    this.bytes += key.length + (value?.length ?? 0);
  }
}

export function newRowSlot(): RowSlot {
  const key = Buffer.allocUnsafe(maxBackendKeyBytes);
  return {
    key,
    keyLength: 0,
    source: emptyBytes,
    valueStart: 0,
    valueEnd: 0,
    isTombstone: false,
    replacedBytes: -1,
  };
}

export interface WriteOperation {
  readonly table: TableName;
  readonly key: Uint8Array;
  /** The new value, or undefined for a delete. */
  readonly value: Uint8Array | undefined;
}
