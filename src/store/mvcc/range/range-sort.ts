// Selects and orders, in steps, the keys of a range that is sorted by something other than the key.
// With a limit, it keeps only the best rows so far and reads only the zones that could contain a
// better one. The order is ascending unless the request says otherwise, and ties are ordered by key.

import { type Steps, sortInSteps } from "../../../base/async/steps.ts";
import { ascending } from "../../../base/collections/sorted-keys.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { prefetchedValues } from "../state/prefetcher.ts";
import type { LiveVersion, Page } from "../state/reader.ts";
import type { StoreState } from "../state/store-state.ts";
import { type KeyNumbers, unknownZone, type Zone } from "../state/zone-map.ts";
import type { KeySpan } from "../tables/key-span.ts";
import type { KeyMeta } from "../tables/row-codec.ts";
import { mayPass, type RangeOptions, SortOrder, SortTarget } from "./range.ts";

/** A position in the sort order: the value of the sort target, with the key to break ties. */
interface Rank {
  readonly key: string;
  readonly by: number | string;
}

interface Row extends Rank {
  readonly found: LiveVersion;
}

/** Estimated heap size of a row, excluding its key and value. */
const rowBytes = 128;
const valueBytesPerStep = 256 * 1024;
const rowsCopiedPerStep = 16_384;

export class RangeSort {
  /** Estimated memory held by the rows, in bytes. */
  heldBytes = 0;
  readonly #state: StoreState;
  readonly #options: RangeOptions;
  readonly #revision: number;
  readonly #isDescending: boolean;
  /**
   * Number of rows to keep. It is one more than the limit, to detect whether the result is
   * truncated.
   */
  readonly #wanted: number;
  #rows: Row[] = [];
  /** The last row kept, set once there are enough rows. Rows that sort after it are discarded. */
  #last: Row | undefined;

  constructor(state: StoreState, options: RangeOptions, revision: number) {
    this.#state = state;
    this.#options = options;
    this.#revision = revision;
    this.#isDescending = options.sortOrder === SortOrder.descend;
    this.#wanted = options.limit ? options.limit + 1 : Number.POSITIVE_INFINITY;
  }

  /**
   * Reads the rest of the range after its first page, and returns the sorted result as a single
   * page.
   */
  *run(first: Page): Steps<Page> {
    const zones = first.rest ? this.#zonesOf(first.rest) : [];
    yield* this.#take(first);
    const ranked = zones.map((zone) => ({ zone, key: zone.start, by: this.#bestOf(zone) }));
    for (const best of yield* sortInSteps(ranked, this.#compare)) {
      if (this.#usesZones && this.#isPastLimit(best)) break;
      if (mayPass(this.#options, best.zone.min, best.zone.max)) yield* this.#read(best.zone);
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
    return !isByValue && Number.isFinite(this.#wanted);
  }

  /**
   * Zones are neither used nor learned while a transaction is paused, because they must include its
   * changes and reads cannot see those.
   */
  get #canAccessZones(): boolean {
    return this.#usesZones && !Number.isFinite(this.#state.reader.horizon);
  }

  #zonesOf(span: KeySpan): Zone[] {
    const { zones, visibleRevision } = this.#state;
    const isKnown = this.#canAccessZones && this.#revision === visibleRevision;
    return isKnown ? zones.within(span) : [unknownZone(span)];
  }

  *#read(zone: KeySpan): Steps {
    const state = this.#state;
    for (let span: KeySpan | undefined = zone; span; ) {
      yield;
      const page: Page = yield* state.page(span, state.stepKeys, this.#revision);
      if (this.#canAccessZones) this.#learn(span, page);
      yield* this.#take(page);
      span = page.rest;
    }
  }

  /**
   * Updates the zone map, which must describe the current revision. Under steady writes, a long
   * read is always at a past revision, so it rereads the page at the current one. Otherwise it
   * would never learn anything.
   */
  #learn({ start, end }: KeySpan, page: Page): void {
    const { reader, zones, visibleRevision, stepKeys } = this.#state;
    const read = { start, end: page.rest?.start ?? end };
    const now = this.#revision === visibleRevision ? page : reader.page(read, 2 * stepKeys);
    zones.learn({ start, end: now.rest?.start ?? read.end }, now.found as KeyMeta[]);
  }

  *#take({ keys, found }: Page): Steps {
    const { reader, prefetcher } = this.#state;
    const isByValue = this.#options.sortTarget === SortTarget.value;
    let bytes = 0;
    let prefetchedTo = 0;
    for (let i = 0; i < keys.length; i++) {
      if (i >= prefetchedTo && prefetcher.isCold) {
        prefetchedTo = i + prefetchedValues;
        const next = found.slice(i, prefetchedTo).filter((one) => isByValue || !("create" in one));
        yield* prefetcher.wait(prefetcher.loadValues(next));
      }
      const key = keys[i] as string;
      const meta = this.#state.relocate(reader, key, found[i] as LiveVersion, this.#revision);
      const numbers = this.#state.reader.metaOf(meta);
      if (!mayPass(this.#options, numbers, numbers)) continue;
      const by = isByValue ? this.#valueOf(meta) : this.#numberOf(numbers);
      const row = { key, by, found: meta };
      if (!this.#isPastLimit(row)) {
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

  /** Sorts the rows and discards those beyond `#wanted`. */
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

  #isPastLimit(rank: Rank): boolean {
    return this.#last !== undefined && this.#compare(rank, this.#last) > 0;
  }

  #bestOf({ min: least, max: most }: Zone): number {
    return this.#numberOf(this.#isDescending ? most : least);
  }

  #numberOf({ main, create, version }: KeyNumbers): number {
    const { sortTarget } = this.#options;
    if (sortTarget === SortTarget.version) return version;
    return sortTarget === SortTarget.create ? create : main;
  }

  #valueOf(found: LiveVersion): string {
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
