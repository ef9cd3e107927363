// Reads one range in steps at a fixed revision, regardless of writes between the steps. It follows
// etcd's rules for the count, the order and the limit, except for the bugs that
// docs/store/differences-from-etcd.md lists. When ordered by key, in either direction, it stops
// at the limit and holds only one page in memory, and possibly a `ValueBatch`.

import type { Steps } from "../../../base/async/steps.ts";
import { encodeKeyValueHead } from "../../../wire/key-value.ts";
import { type PendingLoad, prefetchedValues } from "../state/prefetcher.ts";
import type { BytesVisitor, LiveVersion, Page, Reader } from "../state/reader.ts";
import type { StoreState } from "../state/store-state.ts";
import { ValueBatch } from "../state/value-batch.ts";
import { successor } from "../tables/folded-keys.ts";
import { type KeySpan, keyOrSpanOf, spanOf } from "../tables/key-span.ts";
import { hasFilters, mayPass, type RangeFailure, type RangeOptions, SortOrder } from "./range.ts";
import { countKeys } from "./range-count.ts";
import { RangeSort } from "./range-sort.ts";

/** Size of the KeyValues that one step passes to the visitor. */
export const stepBytes = 64 * 1024;
const minFirstPageKeys = 8;
/** A scan may start a batch after this many pages, if its limit allows many more. */
const pagesBeforeBatch = 8;
const minBatchPages = 64;

export class RangeScan {
  /** The revision being read. */
  readonly revision: number;
  /**
   * Number of keys in the range, before filters and the limit. Like `more`, which says whether the
   * limit truncated the result, it is final only after `read` ends.
   */
  count = 0;
  more = false;
  readonly #state: StoreState;
  readonly #options: RangeOptions;
  #page: Page | undefined;
  /**
   * The reader that produced `#page`. The store replaces its reader when it adopts another
   * database.
   */
  #reader: Reader;
  #at = 0;
  /** The position in `#page` up to which values have been prefetched. */
  #prefetchedTo = 0;
  /** Number of keys that the limit still allows. */
  #remaining: number;
  #lastKey = "";
  #sort: RangeSort | undefined;
  #batch: ValueBatch | undefined;
  /** While the batch supplies the keys, this is the span from which it was filled. */
  #batchSpan: KeySpan | undefined;
  /** Size of the KeyValues that have been emitted from `#page`. */
  #pageBytes = 0;

  constructor(state: StoreState, options: RangeOptions, revision: number) {
    this.#state = state;
    this.#options = options;
    this.revision = revision;
    this.#reader = state.reader;
    this.#remaining = options.limit || Number.POSITIVE_INFINITY;
  }

  get isSingleKey(): boolean {
    return !this.#options.rangeEnd?.length;
  }

  /** Estimated memory held for sorting, in bytes. */
  get heldBytes(): number {
    return this.#sort?.heldBytes ?? 0;
  }

  /**
   * Passes each KeyValue to `visit`. It may be called only once. It fails if a compaction starts to
   * remove the revision, which `Store.hold` prevents.
   */
  *read(visit: BytesVisitor): Steps<RangeFailure | undefined> {
    const steps = this.#page ? this.#emitAll(visit) : this.#run(visit);
    while (this.revision >= this.#state.intactRevision) {
      if (steps.next().done) return undefined;
      yield;
    }
    return { error: "compacted" };
  }

  /**
   * Called from a visitor, returns a scan that starts at the current KeyValue and repeats the rest
   * of this one. The new scan's `count` is meaningless.
   */
  fork(): RangeScan {
    const other = new RangeScan(this.#state, this.#options, this.revision);
    other.#page = this.#page;
    other.#reader = this.#reader;
    other.#at = this.#at;
    other.#remaining = this.#remaining;
    if (this.#batch && this.#batchSpan) {
      other.#page = {
        keys: [],
        found: [],
        rest: this.#from(this.#batch.takenKey, this.#batchSpan),
      };
      other.#at = 0;
    }
    return other;
  }

  *#run(visit: BytesVisitor): Steps {
    const { key, rangeEnd, countOnly, limit, sortTarget } = this.#options;
    const state = this.#state;
    if (state.unapplied && this.revision > state.currentRevision) throw state.unapplied.error;
    if ((this.#options.revision ?? 0) <= 0) state.unapplied?.check(keyOrSpanOf(key, rangeEnd));
    if (!rangeEnd?.length) {
      const keyText = key.latin1Slice(0, key.length);
      if (state.prefetcher.isCold) yield* state.prefetcher.wait(this.#loadOne(keyText));
      return this.#runOne(keyText, visit);
    }
    const span = spanOf(key, rangeEnd);
    if (countOnly) {
      this.count = yield* countKeys(state, span, this.revision);
      return;
    }
    const wanted = sortTarget ? state.stepKeys : Math.max(minFirstPageKeys, this.#remaining + 1);
    const first = yield* this.#readPage(span, Math.min(wanted, this.#maxPageKeys));
    const needsSeparateCount = first.rest && (limit || sortTarget);
    const counting = needsSeparateCount ? countKeys(state, span, this.revision) : undefined;
    if (sortTarget) {
      this.#sort = new RangeSort(state, this.#options, this.revision);
      this.#page = yield* this.#sort.run(first);
    }
    yield* this.#emitAll(visit);
    if (counting && (sortTarget || this.#page?.rest)) this.count = yield* counting;
    if (this.more && !sortTarget && !hasFilters(this.#options)) this.#noteRemaining(span);
  }

  /**
   * The later pages of a paged list are read at an old revision, which takes several times as long
   * if the keys change often. They therefore take smaller steps.
   */
  get #maxPageKeys(): number {
    const { stepKeys, flushedRevision } = this.#state;
    const isOldPage = this.revision < flushedRevision && this.#remaining <= stepKeys;
    return isOldPage && !this.#options.sortTarget ? Math.ceil(stepKeys / 4) : stepKeys;
  }

  /** Leaves the count for the request that asks for the next page. */
  #noteRemaining(span: KeySpan): void {
    const { remainingCounts, currentRevision } = this.#state;
    // A running transaction can still change the keys of its own revision.
    if (this.revision > currentRevision) return;
    const { limit = 0 } = this.#options;
    // The last key is included, because some clients start the next page with it.
    remainingCounts.add(this.#from(this.#lastKey, span), this.revision, this.count - limit + 1);
  }

  /** Returns the part of a span that starts with `key`, in the direction of the scan. */
  #from(key: string, { start, end }: KeySpan): KeySpan {
    return this.#isBackwards ? { start, end: successor(key) } : { start: key, end };
  }

  /** Like `#from`, but excludes `key`. */
  #after(key: string, { start, end }: KeySpan): KeySpan {
    return this.#isBackwards ? { start, end: key } : { start: successor(key), end };
  }

  get #isBackwards(): boolean {
    return !this.#options.sortTarget && this.#options.sortOrder === SortOrder.descend;
  }

  #runOne(key: string, visit: BytesVisitor): void {
    const found = this.#find(key);
    this.count = found ? 1 : 0;
    if (found && !this.#options.countOnly && this.#passes(found)) this.#emit(key, found, visit);
  }

  #loadOne(key: string): PendingLoad {
    return this.#state.prefetcher.load(() => {
      const found = this.#find(key);
      if (found && this.#readsHistory(found)) this.#state.reader.touch(found);
    });
  }

  #find(key: string): LiveVersion | undefined {
    const { reader, visibleRevision } = this.#state;
    return this.revision === visibleRevision ? reader.meta(key) : reader.metaAt(key, this.revision);
  }

  #readsHistory(found: LiveVersion): boolean {
    const { keysOnly, countOnly } = this.#options;
    if (countOnly) return false;
    return !("create" in found) || (!keysOnly && mayPass(this.#options, found, found));
  }

  *#readPage(span: KeySpan, keys: number): Steps<Page> {
    const page = yield* this.#pageOf(span, keys);
    this.#page = page;
    this.#reader = this.#state.reader;
    this.#prefetchedTo = this.#pageBytes = 0;
    this.#at = 0;
    this.count += page.keys.length;
    return page;
  }

  #pageOf(span: KeySpan, keys: number): Steps<Page> {
    return this.#state.page(span, keys, this.revision, this.#isBackwards);
  }

  *#emitAll(visit: BytesVisitor): Steps {
    for (let page = this.#page as Page, pages = 1; ; pages++) {
      while (this.#emitStep(page, visit)) {
        if (this.#needsPrefetch) yield* this.#prefetch(page);
        else yield;
      }
      if (this.more || !page.rest) return this.#batch?.release();
      yield;
      if (pages % pagesBeforeBatch === 0) this.#batch ??= this.#newBatch(page);
      // A page follows every batch. It finds the end of the range, or the key beyond the limit.
      const rest = this.#batch?.canFill
        ? yield* this.#emitBatch(this.#batch, page.rest, visit)
        : page.rest;
      // The pages grow even if the limit is near, because filters and deleted keys may leave them empty.
      const wanted = Math.max(this.#remaining + 1, minFirstPageKeys * 4 ** pages);
      page = yield* this.#readPage(rest, Math.min(wanted, this.#maxPageKeys));
    }
  }

  /** Emits the first keys of `span` through the batch, and returns the rest of the span. */
  *#emitBatch(batch: ValueBatch, span: KeySpan, visit: BytesVisitor): Steps<KeySpan> {
    const { stepKeys } = this.#state;
    yield* batch.fill(span, this.#remaining, (rest) => this.#pageOf(rest, stepKeys));
    const countBefore = this.count;
    this.#batchSpan = span;
    for (let keys = 0, bytes = 0; batch.hasNext; ) {
      if (batch.needsPrefetch) {
        yield* batch.prefetch();
        continue;
      }
      bytes += batch.take(visit);
      this.#remaining--;
      this.count++;
      if (++keys < stepKeys && bytes < stepBytes) continue;
      keys = bytes = 0;
      yield;
    }
    this.#batchSpan = undefined;
    if (this.count === countBefore) return span;
    this.#lastKey = batch.takenKey;
    yield;
    return this.#after(this.#lastKey, span);
  }

  /** Returns a batch for the rest of the range, if the last page suggests that it would help. */
  #newBatch(page: Page): ValueBatch | undefined {
    if (this.#options.keysOnly || hasFilters(this.#options)) return undefined;
    const isLong = this.#remaining >= minBatchPages * this.#state.stepKeys;
    if (!isLong || !ValueBatch.helpsWith(page, this.#pageBytes)) return undefined;
    return new ValueBatch(this.#state, this.#pageBytes / page.keys.length);
  }

  get #needsPrefetch(): boolean {
    return this.#at >= this.#prefetchedTo && this.#state.prefetcher.isCold;
  }

  /** Loads the values of the next keys. It ends the step, unless that has emitted nothing. */
  *#prefetch({ found }: Page): Steps {
    const { prefetcher } = this.#state;
    const from = this.#at;
    this.#prefetchedTo =
      from +
      (hasFilters(this.#options) ? prefetchedValues : Math.min(prefetchedValues, this.#remaining));
    const next = found.slice(from, this.#prefetchedTo).filter((one) => this.#readsHistory(one));
    const load = prefetcher.loadValues(next);
    if (load) yield* prefetcher.wait(load);
    else if (from > 0) yield;
  }

  /** Emits one step's worth of keys. Returns true if the page has more to emit. */
  #emitStep({ keys, found }: Page, visit: BytesVisitor): boolean {
    const state = this.#state;
    const end = Math.min(keys.length, this.#at + state.stepKeys);
    for (let bytes = 0; this.#at < end && bytes < stepBytes; this.#at++) {
      if (this.#remaining > 0 && this.#needsPrefetch) break;
      const key = keys[this.#at] as string;
      const one = state.relocate(this.#reader, key, found[this.#at] as LiveVersion, this.revision);
      if (!this.#passes(one)) continue;
      if (this.#remaining === 0) {
        this.more = true;
        return false;
      }
      const size = this.#emit(key, one, visit);
      bytes += size;
      this.#pageBytes += size;
      this.#lastKey = key;
      this.#remaining--;
    }
    return this.#at < keys.length;
  }

  #passes(found: LiveVersion): boolean {
    if (!hasFilters(this.#options)) return true;
    const numbers = this.#state.reader.metaOf(found);
    return mayPass(this.#options, numbers, numbers);
  }

  /** Passes one KeyValue to `visit` and returns its size. */
  #emit(key: string, found: LiveVersion, visit: BytesVisitor): number {
    const { reader } = this.#state;
    if (!this.#options.keysOnly) return reader.loadInto(found, visit);
    const { create, version, lease } = reader.metaOf(found);
    const head = encodeKeyValueHead(key, {
      createRevision: create,
      modRevision: found.main,
      version,
      lease,
    });
    visit(head, 0, head.length);
    return head.length;
  }
}
