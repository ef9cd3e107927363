// The ordered, transactional store below MVCC: what mvcc/, lease/ and auth/ are written against.
// Reads are synchronous and see the last committed batch; writes are batches that commit atomically
// and asynchronously. Sorted files and a memory version implement it; one contract suite runs on both.

import { assert } from "../../base/assert.ts";
import { emptyBytes } from "../../base/bytes.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { BatchRows, type RowSlot } from "./batch-rows.ts";
import type { Row } from "./row.ts";

/** The tables of a member's database. */
export const tableNames = [
  "current",
  "history",
  "versions",
  "counts",
  "lease",
  "leaseKeys",
  "meta",
  "auth",
  "authUsers",
  "authRoles",
] as const;

export type TableName =
  | "current" // live user key -> its revisions, version, lease, and which chunk of `history` holds its value
  | "history" // first revision -> chunk of consecutive changes with their encoded mvccpb.KeyValue
  | "versions" // user key + revision -> where earlier revisions of the key lie
  | "counts" // lower boundary -> live keys up to the next boundary
  | "lease" // lease id -> encoded leasepb.Lease
  | "leaseKeys" // lease id + user key -> nothing
  | "meta" // consistent index, term, conf state, compaction marks, members, alarms
  | "auth" // as etcd's buckets of these names
  | "authUsers"
  | "authRoles";

/** A half-open range of keys in byte order; a missing bound is open. */
export interface ScanRange {
  readonly start?: Uint8Array;
  /** Exclusive. */
  readonly end?: Uint8Array;
  /** From the end towards the start; `start` and `end` keep their meaning. */
  readonly reverse?: boolean;
  readonly limit?: number;
}

/** What a scan calls for each entry; returning false ends the scan. The buffers are valid only during the call. */
export type ScanVisitor = (key: Buffer, value: Buffer) => boolean | undefined;

export type RowVisitor = (row: Readonly<Row<Buffer>>) => boolean | undefined;

/** The longest key a table takes; what is longer must be folded by the caller. */
export const maxBackendKeyBytes = 1978;

/** A read that meets damage throws a StatusError with DATA_LOSS. What is optional, only a database in files has. */
export interface Backend {
  /** Told of damage, whoever found it. No commit succeeds afterwards. */
  onDamage?: ((error: Error) => void) | undefined;

  /**
   * The value of `key` in the last committed state, or undefined.
   * The buffer is a copy that the caller may keep.
   */
  get(table: TableName, key: Uint8Array): Buffer | undefined;

  /**
   * As `get`, without the copy: valid only until the next call on any backend, and only up to its `length`. It may
   * be the front of a larger buffer that is used again: read it by index or `subarray`, never pass it on whole.
   */
  view(table: TableName, key: Uint8Array): Buffer | undefined;

  /** Visits entries of the last committed state in key order. Synchronous; holds no snapshot afterwards. */
  scan(table: TableName, range: ScanRange, visit: ScanVisitor): void;

  /**
   * As `scan`, without making two Buffers a row.
   * Deleted rows that are not merged away yet are visited too, so that `limit` bounds the work.
   */
  scanRows?(table: TableName, range: ScanRange, visit: RowVisitor): void;

  /** As `scan`, without touching the values. */
  scanKeys(table: TableName, range: ScanRange, visit: (key: Buffer) => boolean | undefined): void;

  /**
   * Commits `batch` atomically. Resolves when it is durable on disk (fsync done) and visible to `get`
   * and `scan`; `onVisible`, when given, is called synchronously at the moment reads begin to see it.
   * Batches commit in the order of the calls. Rejects with a StatusError when the disk fails or is full;
   * then nothing of the batch is visible.
   */
  commit(batch: WriteBatch, onVisible?: () => void): Promise<void>;

  /** A consistent view of the last committed state that outlives later commits, until closed. */
  snapshot(): BackendSnapshot;

  /** Bytes on the disk, and about how many of them are not replaced or deleted. */
  size(): { readonly totalBytes: number; readonly inUseBytes: number };

  /**
   * Gives all free space back to the disk now, while everything goes on. Rejects with a StatusError, or with the
   * signal's reason, when it can not be done; then no row has changed. May take as much of the disk as is in use.
   */
  defragment(signal?: AbortSignal): Promise<void>;

  /** A series of deletes is under way: until `reclaim`, merges for space would soon be outdated, and are put off. */
  deferReclaim?(): void;

  /** A series of deletes has ended: the time to give their space back, in the background, if it is much. */
  reclaim?(): void;

  /** Fills a new database from what `BackendSnapshot.writeArchive` wrote. Rejects with a StatusError. */
  readArchive?(path: string, signal?: AbortSignal): Promise<void>;

  /** How long requests have just waited for the disk: work in the background gives way to them. */
  noteLatency?(ms: number): void;

  close(): Promise<void>;
}

/** `Backend.scanRows`, on any backend. */
export function scanRows(
  backend: Backend,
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

/** What is only read: a database, a snapshot of one, an archive. */
export type Tables = Pick<Backend, "get" | "scan">;

export interface BackendSnapshot extends Tables {
  /** Copies its files into one new file, on `disk` if given. Resolves to the size; leaves nothing when it rejects. */
  writeArchive?(path: string, signal?: AbortSignal, disk?: Disk): Promise<number>;
  close(): void;
}

/**
 * Puts and deletes in order; a later one on the same key wins. The batch may keep references to the given values.
 * `replacedBytes` is about the length of the value that the key had, where the writer knows: for `size`, and to time merges.
 */
export class WriteBatch {
  readonly tables = new Map<TableName, BatchRows>();
  /** These two counts exclude appended parts. */
  rows = 0;
  bytes = 0;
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

  /** This batch, followed by its appended parts. */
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
      "a key of this length cannot be stored",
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
  /** undefined deletes. */
  readonly value: Uint8Array | undefined;
}
