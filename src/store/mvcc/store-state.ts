// What the parts of the store share: the numbers, the generations in memory and the readers of the tables.

import type { Backend } from "../storage/backend.ts";
import { Generation, type StagedRow } from "./memtable/memtable.ts";
import { KeyZones } from "./range/zone-map.ts";
import { type Found, Reader } from "./reader.ts";
import { KeyCounts } from "./tables/key-counts.ts";

/** Told when a put or delete takes a key from one lease to another; 0 is none. The key has one char per byte. */
export type LeaseChangeListener = (key: string, oldLease: bigint, newLease: bigint) => void;

export class StoreState {
  backend: Backend;
  reader: Reader;
  counts: KeyCounts;
  zones: KeyZones;
  /** Keys that one step of long work looks at. */
  readonly stepKeys: number;
  currentRevision: number;
  /** What reads see: the current revision, or the next while a transaction that has changed something is at work. */
  visibleRevision: number;
  /** Compaction has touched nothing that a read at this revision or later needs. */
  intactRevision: number;
  /** Revisions below are gone; -1 before the first compaction, as in etcd. */
  compactRevision: number;
  /** All changes up to this revision are in the backend. */
  flushedRevision: number;
  onLeaseChange: LeaseChangeListener | undefined;
  active: Generation;
  /** Closed for writing, on their way to the backend, oldest first. */
  closed: ClosedGeneration[] = [];
  readonly #maxFoldedBytes: number;

  constructor(
    backend: Backend,
    revision: number,
    compactRevision: number,
    stepKeys: number,
    maxFoldedBytes: number,
  ) {
    this.#maxFoldedBytes = maxFoldedBytes;
    this.stepKeys = stepKeys;
    this.backend = backend;
    this.reader = new Reader(backend, this.#maxFoldedBytes);
    this.counts = new KeyCounts(backend);
    this.zones = new KeyZones(this.stepKeys / 4);
    this.currentRevision = revision;
    this.visibleRevision = revision;
    this.intactRevision = compactRevision;
    this.flushedRevision = revision;
    this.compactRevision = compactRevision;
    this.active = new Generation(this.reader);
    this.reader.generations = [this.active];
  }

  /** Goes on with another database; whatever was in memory is gone. */
  adopt(backend: Backend, revision: number, compactRevision: number): void {
    this.backend = backend;
    this.reader = new Reader(backend, this.#maxFoldedBytes);
    this.counts = new KeyCounts(backend);
    this.zones = new KeyZones(this.stepKeys / 4);
    this.currentRevision = revision;
    this.visibleRevision = revision;
    this.intactRevision = compactRevision;
    this.flushedRevision = revision;
    this.compactRevision = compactRevision;
    this.closed = [];
    this.active = new Generation(this.reader);
    this.reader.generations = [this.active];
  }

  /** Closes the active generation, which reflects the log up to `index`, and opens the next. */
  turn(index: number): void {
    const generation = this.active;
    this.counts.balance((start, end, visit) => this.reader.walk(start, end, visit));
    const counts = this.counts.takeChanged();
    this.closed.push({ generation, counts, index, revision: this.currentRevision });
    this.active = new Generation(this.reader);
    this.#list();
  }

  /** `revision` as the reader's pages take it: the newest one needs no look at earlier versions. */
  ifPast(revision: number): number | undefined {
    return revision === this.visibleRevision ? undefined : revision;
  }

  /** What `reader` has found in an earlier step. In a database that was adopted since, it lies elsewhere. */
  refind(reader: Reader, key: string, found: Found, revision: number): Found {
    return reader === this.reader ? found : (this.reader.metaAt(key, revision) as Found);
  }

  /** Forgets the oldest closed generation, which is in the backend now. */
  dropOldest(): void {
    this.closed.shift();
    this.#list();
  }

  #list(): void {
    const closed = this.closed.map(({ generation }) => generation).reverse();
    this.reader.generations = [this.active, ...closed];
  }
}

/** A generation with the numbers that were true when it was closed. */
export interface ClosedGeneration {
  readonly generation: Generation;
  readonly counts: readonly StagedRow[];
  readonly index: number;
  readonly revision: number;
}
