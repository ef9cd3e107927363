// Reads the values of a long scan ahead, in the order in which they are stored.
//
// History is in revision order. If small values were written in random key order, a scan therefore
// reads, verifies and unpacks a whole chunk for each key. A batch instead collects the locations of
// the next few hundred thousand keys, sorts them, and reads each chunk once.
//
// The scan takes these keys from the batch instead of reading their pages again. That is correct
// because the versions at the scan's revision never change, and neither do their locations within
// one database. A value that is in a memtable or does not fit is read when its turn comes.
//
// A batch may end after any key, and the scan then reads pages from that key on. This happens when
// the store adopts another database, or when another scan starts a batch, because only the newest
// batch of a store has memory.

import { radixSortInSteps, StepCounter, type Steps } from "../../../base/async/steps.ts";
import { asBuffer, emptyBytes } from "../../../base/bytes.ts";
import { RangeCopier } from "../../../base/range-copier.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import type { KeySpan } from "../tables/key-span.ts";
import type { Location } from "../tables/row-codec.ts";
import type { KeyVersion } from "../tables/versions-table.ts";
import { type Prefetcher, prefetchedValues } from "./prefetcher.ts";
import { type BytesVisitor, missingChange, type Page, type Reader } from "./reader.ts";

/** The parts of the store's state that a batch uses. */
interface BatchSource {
  readonly reader: Reader;
  readonly prefetcher: Prefetcher;
  readonly stepKeys: number;
  readonly flushedRevision: number;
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
const touchedValues = 32;

export class ValueBatch {
  /** A sink for `#touchFrom`, with no meaning. V8 eliminates a load whose result is unused. */
  touched = 0;
  readonly #source: BatchSource;
  readonly #valueBytes: number;
  #maxKeys: number;
  #locations = new Float64Array(0);
  /** The start and end of each key's value in `#values`. Both are 0 if it was not loaded. */
  #places = new Int32Array(0);
  #values: Buffer = emptyBytes;
  #usedBytes = 0;
  #copier = new RangeCopier();
  #count = 0;
  #next = 0;
  #prefetchedTo = 0;
  /** The reader of the database to which the locations refer. */
  readonly #reader: Reader;
  /** Whether the last fill has reached the end of the scan's range. */
  #isLast = false;
  /** The KeyValue that `take` visited last. */
  #taken = { source: emptyBytes, start: 0, end: 0 };

  /** Returns whether a batch would help with pages like this one, whose values took `bytes`. */
  static helpsWith({ found }: Page, bytes: number): boolean {
    const jumps = found.filter((one, at) => !isSameChunk(one, found[at - 1])).length;
    return 2 * jumps > found.length && bytes <= found.length * maxValueBytes;
  }

  /** `valueBytes` is the expected average size of a KeyValue. */
  constructor(source: BatchSource, valueBytes: number) {
    this.#source = source;
    this.#reader = source.reader;
    this.#valueBytes = Math.ceil(valueBytes * (9 / 8));
    const maxBytes = source.stepKeys * bytesPerStepKey;
    this.#maxKeys = Math.floor(maxBytes / (this.#valueBytes + overheadBytes));
    source.newestBatch?.deref()?.release();
    source.newestBatch = new WeakRef(this);
  }

  get canFill(): boolean {
    return this.#isValid && !this.#isLast;
  }

  get hasNext(): boolean {
    return this.#next < this.#count && this.#isValid;
  }

  /** Whether the next `take` may block on the disk, unless `prefetch` runs first. */
  get needsPrefetch(): boolean {
    const next = this.#next;
    return !this.#isLoaded(next) && next >= this.#prefetchedTo && this.#source.prefetcher.isCold;
  }

  /** The key that `take` is visiting or visited last. */
  get takenKey(): string {
    const { source, start, end } = this.#taken;
    const { keyStart, keyEnd } = new KeyValueView().read(source, start, end);
    return source.latin1Slice(keyStart, keyEnd);
  }

  /** Between two steps, the batch can be released and the store can adopt another database. */
  get #isValid(): boolean {
    return this.#maxKeys > 0 && this.#reader === this.#source.reader;
  }

  /** Loads the values of up to `limit` keys from the start of `span`, using the scan's `readPage`. */
  *fill(span: KeySpan, limit: number, readPage: (span: KeySpan) => Steps<Page>): Steps {
    this.#count = this.#next = this.#prefetchedTo = 0;
    const room = () => Math.min(limit, this.#maxKeys) - this.#count;
    for (let rest: KeySpan | undefined = span; rest && room() > 0; ) {
      const page: Page = yield* readPage(rest);
      for (const one of page.found) if (room() > 0) this.#add(one);
      rest = page.rest;
      this.#isLast = !rest;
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
    yield* this.#load(order);
  }

  /** Waits for the next few values that the batch has not loaded. */
  *prefetch(): Steps {
    const { prefetcher } = this.#source;
    const missing: Location[] = [];
    this.#prefetchedTo = Math.min(this.#count, this.#next + prefetchedValues);
    for (let index = this.#next; index < this.#prefetchedTo; index++)
      if (!this.#isLoaded(index)) missing.push(this.#versionAt(index));
    yield* prefetcher.wait(prefetcher.loadValues(missing));
  }

  /** Visits the next KeyValue and returns its length. `hasNext` must be true. */
  take(visit: BytesVisitor): number {
    const index = this.#next++;
    if (index % touchedValues === 0) this.#touchFrom(index);
    let source = this.#values;
    const start = this.#places[2 * index] as number;
    let end = this.#places[2 * index + 1] as number;
    if (!this.#isLoaded(index)) {
      const version = this.#versionAt(index);
      const bytes = this.#reader.load(version);
      if (!bytes) throw missingChange(version);
      source = asBuffer(bytes);
      end = bytes.length;
    }
    this.#taken.source = source;
    this.#taken.start = start;
    this.#taken.end = end;
    visit(source, start, end);
    return end - start;
  }

  /** Frees the memory. The batch stays empty from now on. */
  release(): void {
    this.#maxKeys = this.#count = this.#next = 0;
    this.#locations = new Float64Array(0);
    this.#places = new Int32Array(0);
    this.#values = emptyBytes;
    this.#copier = new RangeCopier();
    const { source, start, end } = this.#taken;
    this.#taken = { source: Buffer.from(source.subarray(start, end)), start: 0, end: end - start };
  }

  /**
   * Loads the next values, which are scattered over the batch, into the CPU cache. These loads
   * overlap, whereas each copy would wait for its own.
   */
  #touchFrom(first: number): void {
    const places = this.#places;
    const values = this.#values;
    const last = Math.min(this.#count, first + touchedValues);
    let sum = 0;
    for (let index = first; index < last; index++) {
      const start = places[2 * index] as number;
      const end = Math.max(0, (places[2 * index + 1] as number) - 1);
      sum |=
        (values[start] as number) |
        (values[(start + end) >> 1] as number) |
        (values[end] as number);
    }
    this.touched = sum;
  }

  #isLoaded(index: number): boolean {
    return this.#places[2 * index + 1] !== 0;
  }

  #add(found: Location): void {
    const at = this.#count++ * locationFields;
    if (at === this.#locations.length) {
      const keys = Math.min(this.#maxKeys, 8 * this.#count);
      const larger = new Float64Array(keys * locationFields);
      larger.set(this.#locations);
      this.#locations = larger;
    }
    this.#locations[at] = found.main;
    this.#locations[at + 1] = found.sub;
    this.#locations[at + 2] = found.chunkMain;
    this.#locations[at + 3] = found.chunkSub;
  }

  *#load(order: Int32Array): Steps {
    const { prefetcher, stepKeys, flushedRevision } = this.#source;
    const bytes = this.#count * this.#valueBytes;
    if (this.#values.length < bytes) this.#values = Buffer.allocUnsafeSlow(bytes);
    this.#places = new Int32Array(2 * this.#count);
    this.#usedBytes = 0;
    const work = new StepCounter(stepKeys / 2);
    for (let at = 0; this.#isValid; ) {
      const chunks = this.#chunksAt(order, at, flushedRevision);
      if (chunks.length === 0) return;
      if (prefetcher.isCold)
        yield* prefetcher.wait(prefetcher.loadValues(chunks.map(([first]) => first as Location)));
      for (const versions of chunks) {
        if (!this.#isValid) return;
        if (work.endsStep(this.#loadChunk(versions, order, at))) yield;
        at += versions.length;
      }
    }
  }

  /** Returns the versions from order[from] on, grouped by chunk, for the next few flushed chunks. */
  #chunksAt(order: Int32Array, from: number, flushedRevision: number): KeyVersion[][] {
    const chunks: KeyVersion[][] = [];
    let versions: KeyVersion[] | undefined;
    for (let at = from; at < order.length; at++) {
      const version = this.#versionAt(order[at] as number);
      if (version.main > flushedRevision) break;
      if (versions && isSameChunk(version, versions[0])) versions.push(version);
      else if (chunks.length === prefetchedValues) break;
      else {
        versions = [version];
        chunks.push(versions);
      }
    }
    return chunks;
  }

  /** Loads versions of one chunk, of which the first is order[at]. Returns the work, in keys. */
  #loadChunk(versions: KeyVersion[], order: Int32Array, at: number): number {
    const keep: BytesVisitor = (source, start, end) => {
      const index = order[at++] as number;
      if (this.#usedBytes + end - start > this.#values.length) return;
      this.#places[2 * index] = this.#usedBytes;
      this.#usedBytes = this.#copier.copy(source, start, end, this.#values, this.#usedBytes);
      this.#places[2 * index + 1] = this.#usedBytes;
    };
    if (versions.length > 1) this.#reader.cacheVersions(versions);
    let work = 0;
    for (const one of versions) work += Math.ceil(this.#reader.loadInto(one, keep) / maxValueBytes);
    return work;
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
