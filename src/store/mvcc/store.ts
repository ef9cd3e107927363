// The multi-version store of one member: applies changes in memory, answers reads at any revision that is not
// compacted, and moves changes to the backend in batches. Synchronous but for the flush; knows no clock. The
// log makes a change durable, so what is in memory may be lost in a crash: it is applied again from the log after
// the index that the last flush recorded.

import { assert } from "../../base/assert.ts";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { runSteps, type Steps } from "../../base/async/steps.ts";
import { asBuffer, latin1Bytes } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoint.ts";
import type { Backend, BackendSnapshot, TableName } from "../storage/backend.ts";
import { Compactor } from "./compaction/mvcc-compactor.ts";
import { type EventsResult, eventsSince, walkHistory } from "./history.ts";
import { HashWalk, HistoryHasher, type KeyValueHash } from "./history-hash.ts";
import { readMarks, type StoreMarks } from "./import-export/history-export.ts";
import type { Change, EventBatch } from "./memtable/change.ts";
import { flushBatch, metaKeys, uint64 } from "./memtable/flush.ts";
import type {
  RangeFailure,
  RangeOptions,
  RangeResult,
  RangeSummary,
  ReadPoint,
} from "./range/range.ts";
import { RangeScan } from "./range/range-scan.ts";
import { ReadCache } from "./read-cache.ts";
import { type BytesVisitor, copyInto } from "./reader.ts";
import { type LeaseChangeListener, StoreState } from "./store-state.ts";
import { rowNameOf } from "./tables/folded-keys.ts";
import { WriteTxn } from "./write-txn.ts";

export interface StoreOptions {
  /** Bound of the cache of values read from the backend. */
  readonly cacheBytes?: number;
  /** Versions that one step of a compaction takes out, at most. */
  readonly compactionBatchLimit?: number | undefined;
  /** Keys that one step of long work looks at. It changes no result. */
  readonly stepKeys?: number | undefined;
  /** A transaction packs its deletes once its changes take this much memory. It changes no result. */
  readonly packAfterBytes?: number | undefined;
  /** The size of the heap, from which the limits on unflushed changes, sorts and folded keys follow. There are none by default. */
  readonly heapBytes?: number | undefined;
}

export interface StoreDependencies {
  readonly backend: Backend;
}

const cacheBytesDefault = 16 * 1024 * 1024;
const stepKeysDefault = 512;
/** About 6,000 deletes of short keys with the default step. */
const packAfterBytesPerStepKey = 4096;
/** Every lookup searches each layer of packed deletes. */
const maxDeleteLayers = 16;
/** The shares of the heap that unflushed changes and one row of folded keys may take. */
const backlogHeapShare = 1 / 4;
const foldedHeapShare = 1 / 16;
const maxFewChanges = 8;
/** Hashes that are being taken and that others may join. */
const maxSharedWalks = 16;

export type HashFailure = { readonly error: "compacted" | "future" };

export class Store {
  readonly #state: StoreState;
  readonly #txn: WriteTxn;
  readonly #options: StoreOptions;
  #compactor: Compactor;
  #cache: ReadCache;
  #consistentIndex: number;
  readonly #hashWalks = new Map<number, HashWalk>();
  readonly #flushes = new SerialQueue();
  #flushesUnderWay = 0;
  #isAnnounced = false;
  readonly #writeWaiters: (() => void)[] = [];
  readonly #held = new Set<{ readonly revision: number }>();
  /** Gets the events of a large command beforehand, so that `onEvents` has little left to do. */
  onManyEvents: ((batch: EventBatch, stepKeys: number) => Steps) | undefined;
  /** Called at the end of every command that changed something, before `end` returns. */
  onEvents: ((batch: EventBatch) => void) | undefined;
  /**
   * Called instead of `onManyEvents` and `onEvents` for a command whose events are too many to hold in memory. The
   * command's revision is the current one by then, and `eventsSince` reads its events in bounded pieces.
   */
  onLargeRevision: (() => void) | undefined;
  /** Called when the store has gone over to another database, for whoever mirrors something of it. */
  onAdopted: ((backend: Backend) => void) | undefined;
  /** How the steps of a flush are run. A member lets others have their turn between them. */
  runSteps: <Result>(steps: Steps<Result>) => Result | Promise<Result> = runSteps;

  /** Costs the same whatever the number of keys. */
  static open(options: StoreOptions, { backend }: StoreDependencies): Store {
    return new Store(options, backend);
  }

  private constructor(options: StoreOptions, backend: Backend) {
    this.#options = options;
    const marks = readMarks(backend);
    this.#consistentIndex = marks.consistentIndex;
    const { stepKeys = stepKeysDefault } = options;
    const { packAfterBytes = stepKeys * packAfterBytesPerStepKey } = options;
    this.#state = new StoreState(
      backend,
      marks.revision,
      marks.scheduledCompaction,
      stepKeys,
      this.heapBytes * foldedHeapShare,
    );
    this.#txn = new WriteTxn(this.#state, packAfterBytes, (changes) => this.#finish(changes));
    this.#compactor = this.#openCompactor(marks);
    this.#cache = this.#openCache();
  }

  /**
   * Goes on with another database, whose state lies at or after this one's in the log: everything is read anew, and
   * what was not flushed is dropped. No flush may be under way (`whenFlushed`). The old database is the caller's to
   * close; no compaction or read touches it any more.
   */
  adopt(backend: Backend): void {
    assert(!this.#txn.isOpen, "a database was changed within a write transaction");
    assert(!this.isFlushing, "a database was changed during a flush");
    const marks = readMarks(backend);
    assert(marks.consistentIndex >= this.#consistentIndex, "a database went back in the log");
    backend.onDamage = this.#state.backend.onDamage;
    this.#state.adopt(backend, marks.revision, marks.scheduledCompaction);
    this.#consistentIndex = marks.consistentIndex;
    this.#compactor = this.#openCompactor(marks);
    this.#cache = this.#openCache();
    this.onAdopted?.(backend);
  }

  #openCompactor({ scheduledCompaction: scheduled, finishedCompaction: finished }: StoreMarks) {
    const compactor = new Compactor(this.#state, finished, this.#options.compactionBatchLimit);
    if (scheduled > finished) compactor.schedule(scheduled, finished, false);
    return compactor;
  }

  #openCache(): ReadCache {
    return new ReadCache(this.#options.cacheBytes ?? cacheBytesDefault);
  }

  get currentRevision(): number {
    return this.#state.currentRevision;
  }

  /** Revisions below can no longer be read; -1 before the first compaction. */
  get compactRevision(): number {
    return this.#state.compactRevision;
  }

  /** The log index whose effects, and those of all before, are durable in the backend. */
  get consistentIndex(): number {
    return this.#consistentIndex;
  }

  /** Live keys. */
  get keyCount(): number {
    return this.#state.counts.total;
  }

  /** Memory held by changes that are not yet in the backend, about. */
  get overlayBytes(): number {
    let bytes = 0;
    for (const generation of this.#state.reader.generations) bytes += generation.bytes;
    return bytes;
  }

  get heapBytes(): number {
    return this.#options.heapBytes ?? Number.POSITIVE_INFINITY;
  }

  get backlogBytesMax(): number {
    return this.heapBytes * backlogHeapShare;
  }

  /** Whether so much is waiting to be flushed that no further command should be applied until a flush has finished. */
  get isBacklogged(): boolean {
    let layers = 0;
    for (const { packed } of this.#state.reader.generations) layers += packed?.layers.length ?? 0;
    return layers > maxDeleteLayers || this.overlayBytes > this.backlogBytesMax;
  }

  /** If this is false, `hasRoomFor` is true for every key. */
  get hasFullKeyGroup(): boolean {
    return this.#state.reader.current.fullRows.size > 0;
  }

  /**
   * Long keys with the same first 950 bytes share one row, which is read and written as a whole (folded-keys.ts). Returns
   * false if the key is new and its row is too large for another key.
   */
  hasRoomFor(keyText: string): boolean {
    const { reader } = this.#state;
    const isFull = () => reader.current.fullRows.has(rowNameOf(keyText));
    // The lookup measures the row again, which matters after keys were deleted from it.
    return !isFull() || reader.current.get(keyText) !== undefined || !isFull();
  }

  /** The most that one long command has added to `overlayBytes`. */
  get longCommandBytes(): number {
    return Math.max(...this.#state.reader.generations.map((one) => one.longCommandBytes));
  }

  /** Changes that wait for the next flush. */
  get pendingChanges(): number {
    const { changes, packed } = this.#state.active;
    return changes.length + (packed?.count ?? 0);
  }

  /** The keys that those changes are of. */
  get pendingKeys(): number {
    const { newest, packed } = this.#state.active;
    return newest.size + (packed?.count ?? 0);
  }

  /** Who lets many keys wait for a flush calls this now and then: else the next range sorts them all at once. */
  sortPending(): void {
    this.#state.active.keys.sortPending();
  }

  /** Whether a flush would write anything but an index. */
  get dirty(): boolean {
    return !this.#state.active.isEmpty || this.#state.closed.length > 0;
  }

  set onLeaseChange(listener: LeaseChangeListener | undefined) {
    this.#state.onLeaseChange = listener;
  }

  /** Called when the database in use turns out to be damaged. The read that found it has thrown. */
  set onDamage(listener: (error: Error) => void) {
    this.#state.backend.onDamage = listener;
  }

  size(): { readonly totalBytes: number; readonly inUseBytes: number } {
    return this.#state.backend.size();
  }

  /** Begins the changes of one command. One at a time; it must end or pause before anybody else reads. */
  begin(): WriteTxn {
    return this.#txn.open();
  }

  /** The transaction that has begun and not ended. No flush can begin meanwhile. */
  get openTxn(): WriteTxn | undefined {
    return this.#txn.isOpen ? this.#txn : undefined;
  }

  /** Resolves when the open transaction has ended. The next may have begun by then. */
  whenWritten(): Promise<void> {
    return new Promise((resolve) => this.#writeWaiters.push(resolve));
  }

  /** What is to be done between the last change of a large transaction and its end. */
  announce(): Steps | undefined {
    const { changes, revision } = this.#txn;
    if (changes && changes.length <= Math.min(maxFewChanges, this.stepKeys)) return undefined;
    return this.#announce(changes && { revision, events: changes });
  }

  /** Nothing is left of the open transaction but its end. */
  get isAnnounced(): boolean {
    return this.#isAnnounced;
  }

  *#announce(batch: EventBatch | undefined): Steps {
    if (batch && this.onManyEvents) yield* this.onManyEvents(batch, this.stepKeys);
    this.#isAnnounced = true;
    yield;
  }

  get stepKeys(): number {
    return this.#state.stepKeys;
  }

  /** The encoded KeyValue of a live key. The bytes must not be changed. */
  getCurrent(key: Buffer): Uint8Array | undefined {
    return this.getCurrentText(key.latin1Slice(0, key.length));
  }

  /** As `getCurrent`, for a key made by latin1Key. */
  getCurrentText(keyText: string): Uint8Array | undefined {
    const { reader } = this.#state;
    const change = reader.newest(keyText);
    if (change) return change.isTombstone ? undefined : change.bytes;
    const cached = this.#cache.get(keyText);
    if (cached) return cached;
    const meta = reader.current.get(keyText);
    if (!meta) return undefined;
    const bytes = reader.load(meta) as Uint8Array;
    this.#cache.offer(keyText, bytes);
    return bytes;
  }

  /** Within a transaction, its changes count. */
  get point(): ReadPoint {
    return { revision: this.#state.visibleRevision, compactRevision: this.compactRevision };
  }

  /** A range, to be read in steps. */
  scan(options: RangeOptions, point = this.point): RangeScan | RangeFailure {
    const asked = options.revision ?? 0;
    if (asked > point.revision) return { error: "future" };
    const revision = asked <= 0 ? point.revision : asked;
    if (revision < point.compactRevision) return { error: "compacted" };
    return new RangeScan(this.#state, options, revision);
  }

  /** Compactions that come later free nothing until the result is called: for reads that have begun at `revision`. */
  hold(revision: number): () => void {
    const held = { revision };
    this.#held.add(held);
    return () => this.#held.delete(held);
  }

  /** As `scan`, at once. */
  range(options: RangeOptions): RangeResult {
    const kvs: Uint8Array[] = [];
    const summary = this.visitRange(options, copyInto(kvs));
    return "error" in summary ? summary : { ...summary, kvs };
  }

  /** As `range`, handing over each KeyValue without a copy; the bytes are valid only during the call. */
  visitRange(options: RangeOptions, visit: BytesVisitor): RangeSummary | RangeFailure {
    const scan = this.scan(options);
    if ("error" in scan) return scan;
    const failure = runSteps(scan.read(visit));
    return failure ?? { count: scan.count, more: scan.more, revision: this.point.revision };
  }

  /** As EventHistory has it. */
  eventsSince(revision: number, limitBytes: number, sub?: number, isHeld?: boolean): EventsResult {
    return eventsSince(this.#state, revision, limitBytes, sub, isHeld);
  }

  /** Makes revisions below `revision` unreadable at once; `compactionStep` frees their space. */
  compact(revision: number): { readonly error?: "compacted" | "future" } {
    const state = this.#state;
    const previous = state.compactRevision;
    if (revision <= previous) return { error: "compacted" };
    if (revision > state.currentRevision) return { error: "future" };
    assert(!this.#txn.isOpen, "a compaction came within a write transaction");
    failpoints.compactBeforeCommitScheduledCompact?.reachSync();
    state.compactRevision = revision;
    state.active.stage("meta", metaKeys.scheduledCompaction, uint64(revision));
    this.#compactor.schedule(revision, previous, true);
    failpoints.compactAfterCommitScheduledCompact?.reachSync();
    return {};
  }

  /**
   * A bounded piece of compaction work; true while there is more to do. Work may have to wait for a flush, a read or
   * its last piece to reach the disk: then it does nothing, so call it again later rather than at once.
   */
  compactionStep(): boolean {
    const state = this.#state;
    for (const { revision } of this.#held) if (revision < state.compactRevision) return true;
    state.intactRevision = state.compactRevision;
    return this.#compactor.step();
  }

  /** Why the last piece of compaction could not be written, once. The next step tries it again. */
  takeCompactionFailure(): Error | undefined {
    return this.#compactor.takeFailure();
  }

  /** The hash of all changes up to `revision` (0: the current one), as etcd's HashKV. Reads the whole history. */
  hashKv(revision: number): KeyValueHash | HashFailure {
    const walk = this.hashWalk(revision);
    if (!(walk instanceof HashWalk)) return walk;
    while (walk.step());
    return walk.result as KeyValueHash;
  }

  /** As `hashKv`, to be taken in steps; or the hash, where it is known. */
  hashWalk(revision: number): HashWalk | KeyValueHash | HashFailure {
    const state = this.#state;
    const known = this.#compactor.hashes.find((hash) => hash.revision === revision);
    if (known) return known;
    if (revision > 0 && revision < state.compactRevision) return { error: "compacted" };
    if (revision > state.currentRevision) return { error: "future" };
    const shared = this.#hashWalks.get(revision);
    if (shared && shared.result === undefined && revision > 0) return shared;
    const walk = new HashWalk(state, revision, () => this.#compactor.finishedRevision);
    for (const [key, { result }] of this.#hashWalks) if (result) this.#hashWalks.delete(key);
    if (this.#hashWalks.size < maxSharedWalks) this.#hashWalks.set(revision, walk);
    else this.#hashWalks.clear(); // whoever takes one goes on with it
    return walk;
  }

  /** Of the last compaction that is done: all it made unreachable is gone. */
  get finishedCompaction(): number {
    return this.#compactor.finishedRevision;
  }

  /** The one under way included. */
  get pendingCompactions(): number {
    return this.#compactor.pending;
  }

  /** Versions that compactions have taken out since the database was opened. */
  get compactedVersions(): number {
    return this.#compactor.dropped;
  }

  /** Those taken of the last compactions, in order of their revisions. */
  get compactionHashes(): readonly KeyValueHash[] {
    return this.#compactor.hashes;
  }

  /** A hash of everything kept, for tests: unlike hashKv it depends on how far compaction has come. */
  hash(): number {
    const hasher = new HistoryHasher();
    walkHistory(this.#state, 0, this.currentRevision, (change, source, start, end) => {
      hasher.add(change.main, change.sub, change.isTombstone, source, start, end);
      return undefined;
    });
    return hasher.finish();
  }

  /** A row that reaches the backend with the flush that covers this command; undefined deletes it. */
  stage(table: TableName, key: Uint8Array, value: Uint8Array | undefined): void {
    this.#state.active.stage(table, asBuffer(key), value);
  }

  setMeta(key: string, value: Uint8Array): void {
    this.stage("meta", latin1Bytes(key), value);
  }

  getMeta(key: string): Uint8Array | undefined {
    const bytes = latin1Bytes(key);
    for (const generation of this.#state.reader.generations) {
      const row = generation.stagedRow("meta", bytes);
      if (row) return row.value;
    }
    return this.#state.backend.get("meta", bytes);
  }

  /**
   * Commits everything applied so far to the backend, with `index` as the log index that it reflects. Resolves
   * to the index that is durable then. Flushes queue behind one another. Rejects with a StatusError when the
   * disk fails or is full; nothing is lost then, and the next flush tries again.
   */
  flush(index: number): Promise<number> {
    assert(!this.#txn.isOpen, "a flush came within a write transaction");
    const { closed, active } = this.#state;
    const covered = closed[closed.length - 1]?.index ?? this.#consistentIndex;
    assert(index >= covered, "a flush went back in the log");
    if (!active.isEmpty || index > covered) this.#state.turn(index);
    this.#flushesUnderWay++;
    return this.#flushes.run(() => this.#drain().finally(() => this.#flushesUnderWay--));
  }

  get isFlushing(): boolean {
    return this.#flushesUnderWay > 0;
  }

  /** Resolves when the flushes asked for so far have ended, however they did. */
  whenFlushed(): Promise<void> {
    return this.#flushes.whenIdle();
  }

  /** The state as of the last flush: what it did not cover is not in it. */
  snapshot(): BackendSnapshot {
    return this.#state.backend.snapshot();
  }

  async #drain(): Promise<number> {
    const state = this.#state;
    for (let oldest = state.closed[0]; oldest; oldest = state.closed[0]) {
      const { generation, index, revision } = oldest;
      const onVisible = () => {
        state.dropOldest();
        state.flushedRevision = revision;
        this.#consistentIndex = index;
        this.#cache.drop(generation);
      };
      failpoints.commitBeforePreCommitHook?.reachSync();
      const batch = await this.runSteps(flushBatch(state, oldest));
      failpoints.commitAfterPreCommitHook?.reachSync();
      await state.backend.commit(batch, onVisible);
    }
    return this.#consistentIndex;
  }

  /** The database that it works on; it belongs to the store's owner. */
  get backend(): Backend {
    return this.#state.backend;
  }

  /** Finishes flushes under way. What was not flushed is in the log. */
  async close(): Promise<void> {
    await this.whenFlushed();
    await this.#state.backend.close();
  }

  #finish(changes: readonly Change[] | undefined): void {
    this.#isAnnounced = false;
    while (this.#writeWaiters.length > 0) this.#writeWaiters.pop()?.();
    if (changes?.length === 0) return;
    const state = this.#state;
    state.currentRevision++;
    if (changes) this.onEvents?.({ revision: state.currentRevision, events: changes });
    else this.onLargeRevision?.();
  }
}
