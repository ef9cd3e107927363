// The state that the parts of the store share: the revisions, the memtables and the table readers.
//
// The MVCC data layout
//
// A change is a put or a delete. Its revision is a pair: the main revision of its transaction, and
// a sub-revision within that transaction. etcd stores changes by revision and keeps an index of all
// keys in memory, which it rebuilds at startup. Portal keeps the index on disk too, so opening a
// store does not scan its keys. There are four tables:
//
// - `history` holds every retained change in revision order, in chunks of about 4 KiB. It is the
//   only table with values. Each change also records the location of the version that it replaced.
// - `current` maps each live key to its metadata and the location of its value.
// - `versions` lists the locations of each key's earlier versions and tombstones. A key that was
//   written only once has no row.
// - `counts` holds the number of live keys in each bucket of the key space.
//
// New changes go to the active memtable. A flush makes it immutable and writes it to all four
// tables in one commit (flush/flush.ts).
//
// A read at revision R takes the key's newest change at or before R from the memtables. Failing
// that, it uses the `current` row if that is not newer than R, and otherwise the newest entry in
// `versions` at or before R (past-versions.ts). It then loads the value from `history`. Watches and
// hashes read `history` sequentially.
//
// Invariants:
//
// 1. The backend holds the changes up to `flushedRevision`, and the memtables hold exactly the
//    later ones. The first match in the lookup order above is therefore the newest.
// 2. A Location never changes. It is assigned in the memtable, and a chunk keeps its key when it is
//    flushed or when compaction shrinks it. Merging or renaming chunks would invalidate the
//    locations stored in all three of `history`, `current` and `versions`.
// 3. Every version that a read at `intactRevision` or later can find is in `history` or a memtable.
//    MVCC compaction removes only versions that were superseded by that revision. `versions` may
//    briefly point to removed changes, but no permitted read selects those entries.

import type { Steps } from "../../../base/async/steps.ts";
import { type Backend, isDataLoss } from "../../storage/backend.ts";
import { Memtable } from "../memtable/memtable.ts";
import { KeyCounts } from "../tables/key-counts.ts";
import type { KeySpan } from "../tables/key-span.ts";
import type { StoreMetadata } from "../tables/meta-table.ts";
import type { StagedRow } from "../tables/row-codec.ts";
import { Prefetcher } from "./prefetcher.ts";
import { ReadCache } from "./read-cache.ts";
import { type LiveVersion, type Page, Reader } from "./reader.ts";
import { RemainingCounts } from "./remaining-counts.ts";
import type { UnappliedWrites } from "./unapplied-writes.ts";
import type { ValueBatch } from "./value-batch.ts";
import { ZoneMap } from "./zone-map.ts";

/**
 * Called when a put or delete moves a key from one lease to another. Lease 0 means no lease. The
 * key is a latin1 string.
 */
export type LeaseChangeListener = (key: string, oldLease: bigint, newLease: bigint) => void;

export class StoreState {
  backend!: Backend;
  reader!: Reader;
  counts!: KeyCounts;
  zones!: ZoneMap;
  cache!: ReadCache;
  newestBatch: WeakRef<ValueBatch> | undefined;
  readonly prefetcher: Prefetcher = new Prefetcher(this);
  readonly remainingCounts = new RemainingCounts();
  /** Number of keys that one step of a long operation processes. */
  readonly stepKeys: number;
  currentRevision!: number;
  /**
   * The revision that reads see. It is `currentRevision`, or one more while a transaction that has
   * made changes is running and not paused.
   */
  visibleRevision!: number;
  /**
   * The lowest revision that can still be read from the data. It lags behind `compactRevision`
   * until compaction starts to remove versions, which a hold delays.
   */
  intactRevision!: number;
  /**
   * New reads below this revision fail as compacted. As in etcd, it is -1 before the first
   * compaction.
   */
  compactRevision!: number;
  /** All changes up to this revision are in the backend. */
  flushedRevision!: number;
  /** Index of the last log entry whose effects are in the backend. */
  consistentIndex!: number;
  onLeaseChange: LeaseChangeListener | undefined;
  unapplied: UnappliedWrites | undefined;
  active!: Memtable;
  /** The memtables that are waiting to be flushed, oldest first. */
  immutable: ImmutableMemtable[] = [];
  readonly #maxFoldedBytes: number;
  readonly #cacheBytes: number;

  constructor(
    backend: Backend,
    metadata: StoreMetadata,
    stepKeys: number,
    maxFoldedBytes: number,
    cacheBytes: number,
  ) {
    this.#cacheBytes = cacheBytes;
    this.#maxFoldedBytes = maxFoldedBytes;
    this.stepKeys = stepKeys;
    this.adopt(backend, metadata);
  }

  /** Switches to another database and discards all memtables. */
  adopt(
    backend: Backend,
    { consistentIndex, revision, scheduledCompaction: compactRevision }: StoreMetadata,
  ): void {
    this.backend = backend;
    this.unapplied = undefined;
    this.reader = new Reader(backend, this.#maxFoldedBytes, revision);
    this.counts = new KeyCounts(backend);
    this.zones = new ZoneMap(this.stepKeys / 4);
    this.cache = new ReadCache(this.#cacheBytes);
    this.currentRevision = revision;
    this.visibleRevision = revision;
    this.intactRevision = compactRevision;
    this.flushedRevision = revision;
    this.consistentIndex = consistentIndex;
    this.compactRevision = compactRevision;
    this.remainingCounts.clear();
    this.immutable = [];
    this.active = new Memtable(this.reader);
    this.reader.memtables = [this.active];
  }

  /**
   * Makes the active memtable immutable and starts a new one. `index` is the last log entry that it
   * reflects.
   */
  rotate(index: number): void {
    const memtable = this.active;
    this.counts.balance((start, end, visit) => {
      try {
        this.reader.walk(start, end, visit);
      } catch (error) {
        // The bucket is split only up to the damage, and its counts stay exact.
        if (!isDataLoss(error)) throw error;
      }
    });
    const counts = this.counts.takeChanged();
    this.immutable.push({ memtable, counts, index, revision: this.currentRevision });
    this.active = new Memtable(this.reader);
    this.#updateReader();
  }

  /** Implements `Store.viewCurrent`. With `isKept`, the result stays valid after other reads. */
  readCurrent(key: string, isKept: boolean): Uint8Array | undefined {
    const { reader, cache } = this;
    this.unapplied?.check(key);
    const change = reader.newest(key);
    if (change) return change.isTombstone ? undefined : change.bytes;
    const cached = cache.get(key);
    if (cached) return cached;
    const meta = reader.current.get(key);
    if (!meta) return undefined;
    const bytes = reader.view(meta);
    cache.offer(key, bytes);
    return isKept ? Buffer.from(bytes) : bytes;
  }

  /**
   * Reads a page at `revision` with `Reader.page`, or with `Reader.lastPage` if `isBackwards`. While
   * the database is cold, it first yields to wait for the page's blocks.
   */
  *page(span: KeySpan, keys: number, revision: number, isBackwards = false): Steps<Page> {
    const read = (): Page => {
      const past = this.pastRevision(revision);
      return isBackwards
        ? this.reader.lastPage(span, keys, past)
        : this.reader.page(span, keys, past);
    };
    if (this.prefetcher.isBlockingCostly) yield* this.prefetcher.wait(this.prefetcher.load(read));
    return read();
  }

  /**
   * Returns the revision to pass to `Reader.page`. It is undefined for the visible revision, which
   * lets the reader skip the `versions` table.
   */
  pastRevision(revision: number): number | undefined {
    return revision === this.visibleRevision ? undefined : revision;
  }

  /**
   * Revalidates a version that `reader` found in an earlier step. If the store has since adopted
   * another database, the version has a different location and is looked up again.
   */
  relocate(reader: Reader, key: string, found: LiveVersion, revision: number): LiveVersion {
    return reader === this.reader ? found : (this.reader.metaAt(key, revision) as LiveVersion);
  }

  /** Drops the oldest immutable memtable, which is now in the backend. */
  dropOldest(): void {
    const { revision } = this.immutable.shift() as ImmutableMemtable;
    this.reader.noteFlush(revision);
    this.#updateReader();
  }

  #updateReader(): void {
    const immutable = this.immutable.map(({ memtable }) => memtable).reverse();
    this.reader.memtables = [this.active, ...immutable];
  }
}

/**
 * A memtable that is waiting to be flushed, with the changed counts, log index and revision at the
 * time of its rotation.
 */
export interface ImmutableMemtable {
  readonly memtable: Memtable;
  readonly counts: readonly StagedRow[];
  readonly index: number;
  readonly revision: number;
}
