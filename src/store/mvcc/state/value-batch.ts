// Reads the values of a long scan ahead, in the order in which they are stored.
//
// History is in revision order. If small values were written in random key order, a scan therefore
// reads, verifies and unpacks a whole chunk for each key. A batch instead collects the locations of
// the next few hundred thousand keys, sorts them, and reads each chunk once.
//
// A batch is only a cache. The scan still reads its own pages, and takes a value from the batch only
// if the revision matches, so a value that the batch lacks is read in the usual way.
//
// Only the newest batch of a store has memory. A scan that loses its batch continues without one.
//
// Batches save 44% of a member's CPU time on the full scan of the `many-keys` benchmark.

import { radixSortInSteps, type Steps } from "../../../base/async/steps.ts";
import { copyRange, emptyBytes } from "../../../base/bytes.ts";
import { Change } from "../memtable/change.ts";
import type { KeySpan } from "../tables/key-span.ts";
import type { Location } from "../tables/row-codec.ts";
import type { KeyVersion } from "../tables/versions-table.ts";
import { type Prefetcher, prefetchedValues } from "./prefetcher.ts";
import type { BytesVisitor, Page, Reader } from "./reader.ts";

/** The parts of the store's state that a batch uses. */
interface BatchSource {
  readonly reader: Reader;
  readonly prefetcher: Prefetcher;
  readonly stepKeys: number;
  /** The reference is weak, because a cancelled scan does not announce its end. */
  newestBatch: WeakRef<ValueBatch> | undefined;
}

/** The memory of a batch for each key of a step, which makes 40 MiB with the default step. */
const bytesPerStepKey = 80 * 1024;
/** Larger values have few neighbours in their chunk. */
const maxValueBytes = 512;
/** A key's location takes four numbers, its place in the values two, and sorting two more. */
const locationFields = 4;
const overheadBytes = 8 * locationFields + 4 * 4;

export class ValueBatch {
  readonly #source: BatchSource;
  readonly #valueBytes: number;
  #maxKeys: number;
  #locations = new Float64Array(0);
  /** The start and end of each key's value in `#values`. Both are 0 if it was not loaded. */
  #places = new Int32Array(0);
  #values: Buffer = emptyBytes;
  #count = 0;
  #next = 0;

  /** Returns whether a batch would help with pages like this one, whose values took `bytes`. */
  static helpsWith({ found }: Page, bytes: number): boolean {
    const jumps = found.filter((one, at) => !isSameChunk(one, found[at - 1])).length;
    return 2 * jumps > found.length && bytes <= found.length * maxValueBytes;
  }

  /** `valueBytes` is the expected average size of a KeyValue. */
  constructor(source: BatchSource, valueBytes: number) {
    this.#source = source;
    this.#valueBytes = Math.ceil(valueBytes * (9 / 8));
    const maxBytes = source.stepKeys * bytesPerStepKey;
    this.#maxKeys = Math.floor(maxBytes / (this.#valueBytes + overheadBytes));
    source.newestBatch?.deref()?.release();
    source.newestBatch = new WeakRef(this);
  }

  get needsFill(): boolean {
    return this.#next === this.#count && this.#maxKeys > 0;
  }

  /** Whether the value of the next key is loaded. */
  get hasNext(): boolean {
    return this.#next < this.#count && this.#places[2 * this.#next + 1] !== 0;
  }

  /** Loads the values of up to `limit` keys from the start of `span`, using the scan's `readPage`. */
  *fill(span: KeySpan, limit: number, readPage: (span: KeySpan) => Steps<Page>): Steps {
    const { reader } = this.#source;
    this.#count = this.#next = 0;
    for (
      let rest: KeySpan | undefined = span;
      rest && this.#count < Math.min(limit, this.#maxKeys);
    ) {
      const page: Page = yield* readPage(rest);
      for (const one of page.found) if (this.#count < this.#maxKeys) this.#add(one);
      rest = page.rest;
      yield;
    }
    let order: Int32Array = new Int32Array(this.#count).map((_, index) => index);
    const locations = this.#locations;
    // Sort by sub-revision, and then stably by main revision.
    for (const field of [1, 0])
      order = yield* radixSortInSteps(
        order,
        (index) => locations[index * locationFields + field] as number,
      );
    yield* this.#load(order, reader);
  }

  /**
   * Must be called for each key that the scan emits, in order. Visits the value and returns its
   * length, or returns 0 if the batch does not have it.
   */
  take({ main, sub }: Location, visit: BytesVisitor): number {
    if (this.#next === this.#count) return 0;
    const index = this.#next++;
    const at = index * locationFields;
    if (this.#locations[at] !== main || this.#locations[at + 1] !== sub) return 0;
    const start = this.#places[2 * index] as number;
    const end = this.#places[2 * index + 1] as number;
    if (end > start) visit(this.#values, start, end);
    return end - start;
  }

  /** Frees the memory. The batch stays empty from now on. */
  release(): void {
    this.#maxKeys = this.#count = this.#next = 0;
    this.#locations = new Float64Array(0);
    this.#places = new Int32Array(0);
    this.#values = emptyBytes;
  }

  #add(found: Location): void {
    const at = this.#count++ * locationFields;
    if (at === this.#locations.length) {
      const keys = Math.min(this.#maxKeys, 8 * this.#count);
      const larger = new Float64Array(keys * locationFields);
      larger.set(this.#locations);
      this.#locations = larger;
    }
    // Revision 0 matches no version. A change in a memtable needs no loading.
    this.#locations[at] = found instanceof Change ? 0 : found.main;
    this.#locations[at + 1] = found.sub;
    this.#locations[at + 2] = found.chunkMain;
    this.#locations[at + 3] = found.chunkSub;
  }

  *#load(order: Int32Array, reader: Reader): Steps {
    const { prefetcher, stepKeys } = this.#source;
    const bytes = this.#count * this.#valueBytes;
    if (this.#values.length < bytes) this.#values = Buffer.allocUnsafeSlow(bytes);
    this.#places = new Int32Array(2 * this.#count);
    let used = 0;
    let index = 0;
    const keep: BytesVisitor = (source, start, end) => {
      if (used + end - start > bytes) return;
      this.#places[2 * index] = used;
      used = copyRange(source, start, end, this.#values, used);
      this.#places[2 * index + 1] = used;
    };
    // Between two steps, the batch can be released and the store can adopt another database.
    const isValid = () => this.#count > 0 && reader === this.#source.reader;
    for (let from = 0, work = 0; from < order.length && isValid(); from += prefetchedValues) {
      const versions: KeyVersion[] = [];
      for (let at = from; at < Math.min(order.length, from + prefetchedValues); at++)
        versions.push(this.#versionAt(order[at] as number));
      if (prefetcher.isCold) {
        const firsts = versions.filter(
          (one, at) => one.main > 0 && !isSameChunk(one, versions[at - 1]),
        );
        yield* prefetcher.wait(prefetcher.loadValues(firsts));
      }
      for (let at = 0, cachedEnd = 0; at < versions.length && isValid(); at++) {
        const version = versions[at] as KeyVersion;
        if (version.main === 0) continue;
        let end = at + 1;
        if (at >= cachedEnd) while (isSameChunk(version, versions[end])) end++;
        if (end > at + 1) reader.cacheVersions(versions.slice(at, end));
        cachedEnd = Math.max(cachedEnd, end);
        index = order[from + at] as number;
        work += Math.ceil(reader.loadInto(version, keep) / maxValueBytes);
        if (work < stepKeys / 2) continue;
        work = 0;
        yield;
      }
    }
  }

  #versionAt(index: number): KeyVersion {
    const at = index * locationFields;
    const locations = this.#locations;
    return {
      main: locations[at] as number,
      sub: (locations[at + 1] as number) | 0,
      chunkMain: locations[at + 2] as number,
      chunkSub: (locations[at + 3] as number) | 0,
      isTombstone: false,
    };
  }
}

function isSameChunk(a: Location, b: Location | undefined): boolean {
  return a.chunkMain === b?.chunkMain && a.chunkSub === b.chunkSub;
}
