// One range, read in steps at one revision, whatever is written between them. The rules are etcd's: what is counted, in
// what order, what a limit cuts off. In the order of the keys, up or down, it reads no further than the limit and holds
// one page.

import type { Steps } from "../../../base/async/steps.ts";
import { encodeKeyValueHead } from "../../../wire/key-value.ts";
import { type KeySpan, spanOf } from "../key-span.ts";
import type { BytesVisitor, Found, Page, Reader } from "../reader.ts";
import type { StoreState } from "../store-state.ts";
import {
  hasFilters,
  mayPass,
  type RangeFailure,
  type RangeOptions,
  SortOrder,
  SortTarget,
} from "./range.ts";
import { countKeys } from "./range-count.ts";
import { RangeSort } from "./range-sort.ts";

/** Of KeyValues that one step hands over. */
export const stepBytes = 64 * 1024;
const minFirstPageKeys = 8;

export class RangeScan {
  /** The one that is read. */
  readonly revision: number;
  /** At the end: the keys in the range, before filters and limit; and whether the limit cut something off. */
  count = 0;
  more = false;
  readonly #state: StoreState;
  readonly #options: RangeOptions;
  #page: Page | undefined;
  /** Which has found the page. */
  #reader: Reader;
  #at = 0;
  /** What the limit still allows. */
  #left: number;
  #sort: RangeSort | undefined;

  constructor(state: StoreState, options: RangeOptions, revision: number) {
    this.#state = state;
    this.#options = options;
    this.revision = revision;
    this.#reader = state.reader;
    this.#left = options.limit || Number.POSITIVE_INFINITY;
  }

  get isOfOneKey(): boolean {
    return !this.#options.rangeEnd?.length;
  }

  /** Memory that sorting takes, about. */
  get heldBytes(): number {
    return this.#sort?.heldBytes ?? 0;
  }

  /** Hands over the KeyValues. Once only. Fails when a compaction overtakes it: see `Store.hold`. */
  *read(visit: BytesVisitor): Steps<RangeFailure | undefined> {
    const steps = this.#page ? this.#handOver(visit) : this.#run(visit);
    while (this.revision >= this.#state.intactRevision) {
      if (steps.next().done) return undefined;
      yield;
    }
    return { error: "compacted" };
  }

  /** For a visitor: a scan that hands over the KeyValue at hand and all after it once more. Its count means nothing. */
  fork(): RangeScan {
    const other = new RangeScan(this.#state, this.#options, this.revision);
    other.#page = this.#page;
    other.#reader = this.#reader;
    other.#at = this.#at;
    other.#left = this.#left;
    return other;
  }

  *#run(visit: BytesVisitor): Steps {
    const { key, rangeEnd, countOnly, limit, sortTarget } = this.#options;
    if (!rangeEnd?.length) return this.#runOne(key.latin1Slice(0, key.length), visit);
    const state = this.#state;
    const span = spanOf(key, rangeEnd);
    if (countOnly) {
      this.count = yield* countKeys(state, span, this.revision);
      return;
    }
    const wanted = sortTarget ? state.stepKeys : Math.max(minFirstPageKeys, this.#left + 1);
    const first = this.#turnTo(span, Math.min(wanted, state.stepKeys));
    const mayLeaveOut = first.rest && (limit || sortTarget);
    const counting = mayLeaveOut ? countKeys(state, span, this.revision) : undefined;
    if (sortTarget) {
      this.#sort = new RangeSort(state, this.#options, this.revision);
      this.#page = yield* this.#sort.run(first);
    }
    yield* this.#handOver(visit);
    if (counting && (sortTarget || this.#page?.rest)) this.count = yield* counting;
  }

  #runOne(key: string, visit: BytesVisitor): void {
    const { reader, visibleRevision } = this.#state;
    const isNewest = this.revision === visibleRevision;
    const found = isNewest ? reader.meta(key) : reader.metaAt(key, this.revision);
    this.count = found ? 1 : 0;
    if (found && !this.#options.countOnly && this.#passes(found)) this.#emit(key, found, visit);
  }

  #turnTo(span: KeySpan, keys: number): Page {
    const { sortOrder, sortTarget } = this.#options;
    const { reader } = this.#state;
    const past = this.#state.ifPast(this.revision);
    const isBackwards = !sortTarget && sortOrder === SortOrder.descend;
    const page = isBackwards ? reader.lastPage(span, keys, past) : reader.page(span, keys, past);
    this.#page = page;
    this.#reader = reader;
    this.#at = 0;
    this.count += page.keys.length;
    return page;
  }

  *#handOver(visit: BytesVisitor): Steps {
    for (let page = this.#page as Page; ; ) {
      while (this.#handOverSome(page, visit)) yield;
      if (this.more || !page.rest) return;
      yield;
      page = this.#turnTo(page.rest, this.#state.stepKeys);
    }
  }

  /** True when the page has more. */
  #handOverSome({ keys, found }: Page, visit: BytesVisitor): boolean {
    const state = this.#state;
    const end = Math.min(keys.length, this.#at + state.stepKeys);
    for (let bytes = 0; this.#at < end && bytes < stepBytes; this.#at++) {
      const key = keys[this.#at] as string;
      const one = state.refind(this.#reader, key, found[this.#at] as Found, this.revision);
      if (!this.#passes(one)) continue;
      if (this.#left === 0) {
        this.more = true;
        return false;
      }
      bytes += this.#emit(key, one, visit);
      this.#left--;
    }
    return this.#at < keys.length;
  }

  #passes(found: Found): boolean {
    if (!hasFilters(this.#options)) return true;
    const numbers = this.#state.reader.numbersOf(found);
    return mayPass(this.#options, numbers, numbers);
  }

  /** Returns the bytes handed over. */
  #emit(key: string, found: Found, visit: BytesVisitor): number {
    const { reader } = this.#state;
    const { keysOnly, sortTarget } = this.#options;
    if (!keysOnly) return reader.loadInto(found, visit);
    const { create, version, lease } = reader.numbersOf(found);
    const head = encodeKeyValueHead(key, {
      createRevision: create,
      modRevision: found.main,
      version,
      // etcd answers keys_only from its index, which knows no leases, unless it sorted by value.
      lease: sortTarget === SortTarget.value ? lease : 0n,
    });
    visit(head, 0, head.length);
    return head.length;
  }
}
