// The write transaction of one applied command. Its changes share one main revision and have
// sub-revisions from 0. A transaction without changes uses no revision. Reads inside it see its
// earlier writes. A command must be validated before its first write, because `rollBack` is slow and
// only meant for a command that runs into damage.
//
// Packed deletes
//
// A transaction's first changes are Change objects, which the store hands to the watch hub. Once
// they exceed a size limit, further deletes of many keys are packed (memtable/packed-deletes.ts),
// and watchers read the whole revision from history. Puts are always objects, because the size of a
// request bounds their number. Packing does not affect results.
//
// Paused transactions
//
// One command can delete millions of keys, which would block the event loop for seconds. The member
// therefore runs a long transaction in steps, and calls `pause` and `resume` around each turn of
// the event loop (see member/loop/applier.ts). Reads are served during the pauses, but no other
// command is applied.
//
// Invariant: during a pause, every read of the keys sees exactly the state before the transaction,
// and `end` reveals all of its changes at once. The position of the pauses does not affect the
// result, so members that pause at different points stay identical.
//
// The changes go straight into the active memtable, all with the revision `currentRevision + 1`.
// Each kind of reader is kept from seeing them:
//
// - Key lookups and ranges skip changes above `Reader.horizon`, which `pause` sets to
//   `currentRevision`. The replaced versions are still there to be found.
// - Watches and hashes read history only up to `currentRevision`, which only `end` advances.
// - Key counts have no revisions, so there are two copies, with and without the changes. `pause`
//   and `resume` swap them.
// - Puts only widen the zone map's bounds. Sorted ranges do not learn zones during a pause, because
//   they would miss the hidden puts.
// - The backend and the read cache never receive the changes early, because `Store.flush` asserts
//   that no transaction is open. A flush that started earlier may finish, since it writes only
//   immutable memtables.
//
// Rotating the memtable during a pause would break this, by persisting part of a log entry. So
// would a second writer, whose changes would share the hidden revision, and any new derived state
// that reads can see but `pause` does not hide. `onLeaseChange` is not deferred: it reports each
// change as it is made.

import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/async/steps.ts";
import type { Change } from "./memtable/change.ts";
import { stepBytes } from "./range/range-scan.ts";
import { prefetchedValues } from "./state/prefetcher.ts";
import type { BytesVisitor, Page } from "./state/reader.ts";
import type { StoreState } from "./state/store-state.ts";
import { ZoneMap } from "./state/zone-map.ts";
import { KeyCounts } from "./tables/key-counts.ts";
import { type KeySpan, spanOf } from "./tables/key-span.ts";
import type { KeyMeta } from "./tables/row-codec.ts";

const noChanges: readonly Change[] = [];
/**
 * Total key size at which a block of packed deletes ends. A block is decoded as a whole, so its
 * size must be bounded.
 */
const maxBlockKeyBytes = 128 * 1024;

/** Receives the changes of a transaction that has ended, or undefined if some of them are packed. */
type FinishListener = (changes: readonly Change[] | undefined) => void;

export class WriteTxn {
  readonly #state: StoreState;
  readonly #packAfterBytes: number;
  readonly #finish: FinishListener;
  #changes: readonly Change[] = noChanges;
  #changeCount = 0;
  #isOpen = false;
  #main = 0;
  #bytesBefore = 0;
  /**
   * The inactive copy of the key counts. It excludes this transaction's changes while the
   * transaction runs, and includes them while it is paused. It is created by the first pause or
   * packed delete.
   */
  #otherCounts: KeyCounts | undefined;
  /**
   * The last lookup, kept until the next change. A compare-and-swap looks its key up for the
   * comparison and again for the write.
   */
  #lastKey: string | undefined;
  #lastMeta: KeyMeta | undefined;

  /** The store creates one instance and reopens it for each command. */
  constructor(state: StoreState, packAfterBytes: number, finish: FinishListener) {
    this.#state = state;
    this.#packAfterBytes = packAfterBytes;
    this.#finish = finish;
  }

  /** Begins the next command. Only the store calls this. */
  open(): this {
    assert(!this.#isOpen, "a write transaction is already open");
    this.#isOpen = true;
    this.#main = this.#state.currentRevision + 1;
    this.#bytesBefore = this.#state.active.bytes;
    return this;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** The changes so far, or undefined if some of them are packed. */
  get changes(): readonly Change[] | undefined {
    return this.#changes.length === this.#changeCount ? this.#changes : undefined;
  }

  /**
   * The revision for a response built now. It is the new revision once the transaction has changed
   * something.
   */
  get revision(): number {
    return this.#changeCount === 0 ? this.#main - 1 : this.#main;
  }

  /**
   * Puts a key. Returns the replaced KeyValue, encoded, if there was one and `needsPrevious` is
   * set.
   */
  put(
    key: Buffer,
    value: Uint8Array,
    lease: bigint,
    needsPrevious: boolean,
  ): Uint8Array | undefined {
    const keyText = key.latin1Slice(0, key.length);
    return this.putRange(keyText, value, 0, value.length, lease, needsPrevious);
  }

  /** Like `put`, but takes the key as a latin1 string and the value as source[start, end). */
  putRange(
    keyText: string,
    source: Uint8Array,
    start: number,
    end: number,
    lease: bigint,
    needsPrevious: boolean,
  ): Uint8Array | undefined {
    const state = this.#state;
    const replaced = this.meta(keyText);
    const previous = needsPrevious && replaced ? state.reader.load(replaced) : undefined;
    const sub = this.#changeCount;
    const change = state.active.put(keyText, source, start, end, this.#main, sub, lease, replaced);
    this.#record(change);
    state.zones.notePut(keyText, change);
    if (!replaced) state.counts.add(keyText, 1);
    const oldLease = replaced ? replaced.lease : 0n;
    if (oldLease !== lease) state.onLeaseChange?.(keyText, oldLease, lease);
    return previous;
  }

  /** Deletes one key, given as a latin1 string. Returns the number of keys deleted, 0 or 1. */
  deleteKey(keyText: string, onPrevious?: BytesVisitor): number {
    const { reader } = this.#state;
    const meta = this.meta(keyText);
    if (!meta) return 0;
    if (onPrevious) reader.loadInto(meta, onPrevious);
    this.#delete(keyText, meta);
    return 1;
  }

  /**
   * Deletes the live keys of a range and returns their number. `rangeEnd` has the same meaning as
   * in RangeOptions.
   */
  *deleteInSteps(
    key: Buffer,
    rangeEnd: Buffer | undefined,
    onPrevious?: BytesVisitor,
  ): Steps<number> {
    if (!rangeEnd?.length) return this.deleteKey(key.latin1Slice(0, key.length), onPrevious);
    const state = this.#state;
    const before = this.#changeCount;
    for (let span: KeySpan | undefined = spanOf(key, rangeEnd); span; ) {
      const page: Page = yield* state.page(span, this.#deletesPerStep, state.visibleRevision);
      if (onPrevious) yield* this.#loadAll(page, onPrevious);
      this.#deleteAll(page.keys, page.found as KeyMeta[]);
      span = page.rest;
      if (span) yield;
    }
    return this.#changeCount - before;
  }

  /** Deletes those of `keys` that are live. The keys must be ascending. */
  *deleteKeysInSteps(keys: Iterable<string>): Steps {
    let [live, metas, bytes]: [string[], KeyMeta[], number] = [[], [], 0];
    const { prefetcher } = this.#state;
    for (const key of keys) {
      if (prefetcher.isCold) yield* prefetcher.wait(prefetcher.loadForWrite(key, false));
      const meta = this.meta(key);
      if (!meta) continue;
      metas.push(meta);
      bytes += key.length;
      if (live.push(key) < this.#deletesPerStep && bytes < maxBlockKeyBytes) continue;
      this.#deleteAll(live, metas);
      [live, metas, bytes] = [[], [], 0];
      yield;
    }
    this.#deleteAll(live, metas);
  }

  has(key: Buffer): boolean {
    return this.meta(key.latin1Slice(0, key.length)) !== undefined;
  }

  /** Returns the metadata of a live key, given as a latin1 string, without reading its value. */
  meta(keyText: string): KeyMeta | undefined {
    if (keyText !== this.#lastKey) {
      this.#lastMeta = this.#state.reader.meta(keyText);
      this.#lastKey = keyText;
    }
    return this.#lastMeta;
  }

  /** Returns the encoded KeyValue of a live key, including this transaction's changes. */
  get(key: Buffer): Uint8Array | undefined {
    const meta = this.meta(key.latin1Slice(0, key.length));
    return meta && this.#state.reader.load(meta);
  }

  /**
   * Hides the transaction's changes from all reads. The next call on the transaction must be
   * `resume`.
   */
  pause(): void {
    const state = this.#state;
    this.#swapCounts();
    const { active } = state;
    active.keys.sortPending();
    active.longCommandBytes = Math.max(active.longCommandBytes, active.bytes - this.#bytesBefore);
    state.reader.horizon = state.currentRevision;
    state.visibleRevision = state.currentRevision;
  }

  resume(): void {
    const state = this.#state;
    this.#swapCounts();
    state.reader.horizon = Number.POSITIVE_INFINITY;
    state.visibleRevision = this.revision;
  }

  /** Makes the changes visible and notifies watchers. Returns the revision for the response. */
  end(): number {
    assert(this.#isOpen, "no write transaction is open");
    const revision = this.revision;
    this.#isOpen = false;
    this.#otherCounts = undefined;
    this.#forgetLookup();
    this.#finish(this.changes);
    this.#changes = noChanges;
    this.#changeCount = 0;
    return revision;
  }

  /**
   * Undoes all changes and ends the transaction, which must not be paused. It reads only the rows
   * that the changes have read before.
   */
  rollBack(): void {
    const state = this.#state;
    // The last change to a key decides which lease it is attached to now.
    const leases = new Map<string, bigint>();
    for (const { keyText } of this.#changes)
      leases.set(keyText, state.reader.meta(keyText)?.lease ?? 0n);
    const restoreLease = (key: string, lease: bigint): void => {
      const before = state.reader.meta(key)?.lease ?? 0n;
      if (before !== lease) state.onLeaseChange?.(key, lease, before);
    };
    this.#uncount(state.counts);
    for (const block of state.active.removeRevision(this.#main)) {
      for (const { keyText } of block.decode()) {
        state.counts.add(keyText, 1);
        if (!leases.has(keyText)) restoreLease(keyText, 0n);
      }
    }
    for (const [key, lease] of leases) restoreLease(key, lease);
    state.zones = new ZoneMap(state.stepKeys / 4);
    state.visibleRevision = state.currentRevision;
    this.#changes = noChanges;
    this.#changeCount = 0;
    this.end();
  }

  /**
   * Deletes get smaller steps, because a delete costs several times as much as reading a key, and
   * far more before V8 has optimized the code.
   */
  get #deletesPerStep(): number {
    return Math.ceil(this.#state.stepKeys / 4);
  }

  /**
   * Records a change. The array is created with its first element, because most commands make one
   * change and pushing to an empty array reserves space for many.
   */
  #record(change: Change): void {
    this.#state.visibleRevision = this.#main;
    this.#changeCount++;
    this.#forgetLookup();
    if (this.#changes === noChanges) this.#changes = [change];
    else (this.#changes as Change[]).push(change);
  }

  #forgetLookup(): void {
    this.#lastKey = this.#lastMeta = undefined;
  }

  #swapCounts(): void {
    const other = this.#otherCounts ?? this.#countsBefore();
    this.#otherCounts = this.#state.counts;
    this.#state.counts = other;
  }

  #countsBefore(): KeyCounts {
    return this.#uncount(new KeyCounts(this.#state.counts));
  }

  /** Takes the effect of the Change objects out of `counts`. */
  #uncount(counts: KeyCounts): KeyCounts {
    for (const { keyText, isTombstone, version } of this.#changes) {
      if (isTombstone) counts.add(keyText, 1);
      else if (version === 1) counts.add(keyText, -1);
    }
    return counts;
  }

  *#loadAll({ found }: Page, visit: BytesVisitor): Steps {
    const { prefetcher, reader } = this.#state;
    let bytes = 0;
    let prefetchedTo = 0;
    for (const [at, one] of found.entries()) {
      if (at >= prefetchedTo && prefetcher.isCold) {
        prefetchedTo = at + prefetchedValues;
        yield* prefetcher.wait(prefetcher.loadValues(found.slice(at, prefetchedTo)));
      }
      bytes += reader.loadInto(one, visit);
      if (bytes < stepBytes) continue;
      bytes = 0;
      yield;
    }
  }

  /** Deletes live keys, which must be ascending. */
  #deleteAll(keys: readonly string[], metas: readonly KeyMeta[]): void {
    const { active } = this.#state;
    let at = 0;
    while (at < keys.length && active.bytes - this.#bytesBefore < this.#packAfterBytes) {
      this.#delete(keys[at] as string, metas[at++] as KeyMeta);
    }
    while (at < keys.length) {
      const from = at;
      for (let bytes = 0; at < keys.length && bytes < maxBlockKeyBytes; at++) {
        bytes += (keys[at] as string).length;
      }
      this.#deletePacked(keys.slice(from, at), metas.slice(from, at));
    }
  }

  #delete(keyText: string, replaced: KeyMeta): void {
    this.#record(this.#state.active.delete(keyText, this.#main, this.#changeCount, replaced));
    this.#recordDeletion(keyText, replaced);
  }

  #deletePacked(keys: readonly string[], metas: readonly KeyMeta[]): void {
    const state = this.#state;
    // `#countsBefore` can undo Change objects only, so it must run before the first delete is packed.
    this.#otherCounts ??= this.#countsBefore();
    state.active.deletePacked(keys, this.#main, this.#changeCount, metas);
    state.visibleRevision = this.#main;
    this.#changeCount += keys.length;
    this.#forgetLookup();
    for (let i = 0; i < keys.length; i++)
      this.#recordDeletion(keys[i] as string, metas[i] as KeyMeta);
  }

  #recordDeletion(keyText: string, replaced: KeyMeta): void {
    const state = this.#state;
    state.counts.add(keyText, -1);
    if (replaced.lease !== 0n) state.onLeaseChange?.(keyText, replaced.lease, 0n);
  }
}
