// Chooses and orders the keys of a range that is sorted by anything but the key, in steps. With a limit it keeps only the
// best so far, and reads only the zones that could hold a better one. Equal rows keep the order of their keys.

import { type Steps, sortInSteps } from "../../../base/async/steps.ts";
import { ascending } from "../../../base/collections/sorted-keys.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import type { KeySpan } from "../key-span.ts";
import type { Found, Page } from "../reader.ts";
import type { StoreState } from "../store-state.ts";
import type { KeyMeta } from "../tables/row-codec.ts";
import { hasFilters, mayPass, type RangeOptions, SortOrder, SortTarget } from "./range.ts";
import { type KeyNumbers, unknownZone, type Zone } from "./zone-map.ts";

/** A place in the order. */
interface Rank {
  readonly key: string;
  readonly by: number | string;
}

interface Row extends Rank {
  readonly found: Found;
}

/** What a row takes beside its key and value, about. */
const rowBytes = 128;
const valueBytesPerStep = 256 * 1024;
const rowsCopiedPerStep = 16_384;

export class RangeSort {
  /** Memory that the rows take, about. */
  heldBytes = 0;
  readonly #state: StoreState;
  readonly #options: RangeOptions;
  readonly #revision: number;
  readonly #isDescending: boolean;
  /** One more than the limit, which tells whether there are more. */
  readonly #wanted: number;
  /** Keys that may still be looked at. */
  #unread: number;
  #rows: Row[] = [];
  /** Once there are enough rows: nothing behind this one is wanted. */
  #last: Row | undefined;

  constructor(state: StoreState, options: RangeOptions, revision: number) {
    this.#state = state;
    this.#options = options;
    this.#revision = revision;
    this.#isDescending = options.sortOrder === SortOrder.descend;
    this.#wanted = options.limit ? options.limit + 1 : Number.POSITIVE_INFINITY;
    // With a target but no order etcd sorts ascending, after the limit was applied to the reading.
    const readsAll = options.sortOrder || hasFilters(options);
    this.#unread = readsAll ? Number.POSITIVE_INFINITY : this.#wanted;
  }

  /** Goes on from the range's first page; the result is the range as one page. */
  *run(first: Page): Steps<Page> {
    const zones = first.rest ? this.#zonesOf(first.rest) : [];
    yield* this.#take(first);
    const ranked = zones.map((zone) => ({ zone, key: zone.start, by: this.#bestOf(zone) }));
    for (const best of yield* sortInSteps(ranked, this.#compare)) {
      if (this.#usesZones && this.#isBehind(best)) break;
      if (mayPass(this.#options, best.zone.least, best.zone.most)) yield* this.#read(best.zone);
    }
    yield* this.#sort();
    const page: Page = { keys: [], found: [], rest: undefined };
    for (const { key, found } of this.#rows) {
      page.found.push(found);
      if (page.keys.push(key) % rowsCopiedPerStep === 0) yield;
    }
    this.#rows = [];
    return page;
  }

  get #usesZones(): boolean {
    const isByValue = this.#options.sortTarget === SortTarget.value;
    return !isByValue && Number.isFinite(this.#wanted) && !Number.isFinite(this.#unread);
  }

  /** Zones tell of the newest state, a paused transaction's changes included. */
  get #seesZones(): boolean {
    return this.#usesZones && !Number.isFinite(this.#state.reader.horizon);
  }

  #zonesOf(span: KeySpan): Zone[] {
    const { zones, visibleRevision } = this.#state;
    const isKnown = this.#seesZones && this.#revision === visibleRevision;
    return isKnown ? zones.within(span) : [unknownZone(span)];
  }

  *#read(zone: KeySpan): Steps {
    const state = this.#state;
    for (let span: KeySpan | undefined = zone; span && this.#unread > 0; ) {
      yield;
      const page: Page = state.reader.page(span, state.stepKeys, state.ifPast(this.#revision));
      if (this.#seesZones) this.#learn(span, page);
      yield* this.#take(page);
      span = page.rest;
    }
  }

  /** Under steady writes a long read is always of the past: it reads its page again, or nothing would ever be learnt. */
  #learn({ start, end }: KeySpan, page: Page): void {
    const { reader, zones, visibleRevision, stepKeys } = this.#state;
    const read = { start, end: page.rest?.start ?? end };
    const now = this.#revision === visibleRevision ? page : reader.page(read, 2 * stepKeys);
    zones.learn({ start, end: now.rest?.start ?? read.end }, now.found as KeyMeta[]);
  }

  *#take({ keys, found }: Page): Steps {
    const { reader } = this.#state;
    const isByValue = this.#options.sortTarget === SortTarget.value;
    let bytes = 0;
    for (let i = 0; i < keys.length && this.#unread > 0; i++, this.#unread--) {
      const key = keys[i] as string;
      const meta = this.#state.refind(reader, key, found[i] as Found, this.#revision);
      const numbers = this.#state.reader.numbersOf(meta);
      if (!mayPass(this.#options, numbers, numbers)) continue;
      const by = isByValue ? this.#valueOf(meta) : this.#numberOf(numbers);
      const row = { key, by, found: meta };
      if (!this.#isBehind(row)) {
        this.#rows.push(row);
        this.heldBytes += bytesOf(row);
      }
      bytes += bytesOf(row);
      if (bytes < valueBytesPerStep) continue;
      if (this.#rows.length >= 2 * this.#wanted) yield* this.#sort();
      bytes = 0;
      yield;
    }
    if (this.#rows.length >= 2 * this.#wanted) yield* this.#sort();
  }

  /** Also drops the rows that are too many. */
  *#sort(): Steps {
    this.#rows = yield* sortInSteps(this.#rows, this.#compare);
    if (this.#rows.length < this.#wanted) return;
    for (const row of this.#rows.splice(this.#wanted)) this.heldBytes -= bytesOf(row);
    this.#last = this.#rows.at(-1);
  }

  readonly #compare = (a: Rank, b: Rank): number => {
    if (a.by === b.by) return ascending(a.key, b.key);
    return a.by < b.by === this.#isDescending ? 1 : -1;
  };

  #isBehind(rank: Rank): boolean {
    return this.#last !== undefined && this.#compare(rank, this.#last) > 0;
  }

  #bestOf({ least, most }: Zone): number {
    return this.#numberOf(this.#isDescending ? most : least);
  }

  #numberOf({ main, create, version }: KeyNumbers): number {
    const { sortTarget } = this.#options;
    if (sortTarget === SortTarget.version) return version;
    return sortTarget === SortTarget.create ? create : main;
  }

  #valueOf(found: Found): string {
    let value = "";
    this.#state.reader.loadInto(found, (source, start, end) => {
      const kv = new KeyValueView().read(source, start, end);
      value = source.latin1Slice(kv.valueStart, kv.valueEnd);
    });
    return value;
  }
}

function bytesOf({ key, by }: Rank): number {
  return rowBytes + key.length + (typeof by === "string" ? by.length : 0);
}
