// Point lookups and range scans over the sorted runs of a table. Reads are synchronous, and a
// scan's visitor may start other reads. Corruption throws a DatabaseDamagedError.

import { compareRanges, readUint32 } from "../../../../base/bytes.ts";
import type { ScanRange } from "../../backend.ts";
import type { ValueView } from "../../row.ts";
import { maxRegularBlockBytes } from "../format/block.ts";
import { hashKey } from "../format/bloom-filter.ts";
import { RowBlock } from "../format/row-block.ts";
import type { SortedRun, SSTable } from "../format/version.ts";
import type { BlockCache } from "./block-cache.ts";
import { MergingIterator } from "./merging-iterator.ts";
import { hasLargeRows, type OpenFiles } from "./open-files.ts";
import { compareKeys, RunCursor, sstableIndexOf } from "./run-cursor.ts";
import { RunDirectory } from "./run-directory.ts";
import type { SSTableFile } from "./sstable-file.ts";
import type { SSTableFilter } from "./sstable-filter.ts";

/** Cost of seeking in one additional run, expressed as a number of rows skipped. */
const rowsPerSeek = 8;

export class TableReader {
  readonly #files: OpenFiles;
  readonly #block = new RowBlock();
  readonly #idleCursors: RunCursor[] = [];
  readonly #directories = new WeakMap<readonly SortedRun[], RunDirectory>();
  readonly #candidates: SSTableFilter[] = [];

  constructor(files: OpenFiles) {
    this.#files = files;
  }

  /** Returns the value of `key`, or undefined. The result is valid until the next read. */
  view(runs: readonly SortedRun[], key: Uint8Array): Buffer | undefined {
    const value = this.locate(runs, key, false);
    return value?.bytes.subarray(value.valueStart, value.valueEnd);
  }

  /** Implements `Backend.locate`. */
  locate(runs: readonly SortedRun[], key: Uint8Array, isExpected: boolean): ValueView | undefined {
    const candidates = this.#candidates;
    const count = this.#directoryOf(runs).find(key, candidates);
    // If no newer SSTable has an expected key, the oldest one does, and its filter says nothing new.
    const filtered = isExpected ? count - 1 : count;
    const hash = filtered > 0 ? hashKey(key, key.length) : 0;
    for (let at = 0; at < filtered; at++) (candidates[at] as SSTableFilter).prefetch(hash);
    for (let at = 0; at < count; at++) {
      const filter = candidates[at] as SSTableFilter;
      if ((at < filtered && !filter.mayContain(hash)) || !this.#find(filter, key)) continue;
      return this.#block.isTombstone ? undefined : this.#block;
    }
    return undefined;
  }

  /**
   * Visits the rows in `range`. Returns the wasted work, in rows, compared with scanning a single
   * run without tombstones.
   */
  scan(
    runs: readonly SortedRun[],
    range: ScanRange,
    visit: (row: RunCursor) => boolean | undefined,
    withTombstones = false,
  ): number {
    const { start, end, reverse = false, limit = Number.POSITIVE_INFINITY } = range;
    const direction = reverse ? -1 : 1;
    const rows = new MergingIterator(direction);
    const cursors: RunCursor[] = [];
    for (const { segments } of runs) {
      if (!overlaps(segments, start, end)) continue;
      const cursor = this.#idleCursors.pop() ?? new RunCursor(this.#files);
      cursor.age = cursors.push(cursor);
      if (cursor.seek(segments, direction, reverse ? end : start)) rows.add(cursor);
    }
    const stopKey = reverse ? start : end;
    let tombstones = 0;
    let left = limit;
    for (let row = rows.row; row !== undefined && left > 0; row = rows.row) {
      if (stopKey !== undefined) {
        const isBelow = compareRanges(row.key, 0, row.keyLength, stopKey, 0, stopKey.length) < 0;
        if (isBelow === reverse) break;
      }
      if (row.isTombstone) tombstones++;
      if ((withTombstones || !row.isTombstone) && (visit(row) === false || --left === 0)) break;
      rows.next();
    }
    this.#idleCursors.push(...cursors);
    return tombstones + rows.shadowed + Math.max(0, cursors.length - 1) * rowsPerSeek;
  }

  #directoryOf(runs: readonly SortedRun[]): RunDirectory {
    let directory = this.#directories.get(runs);
    if (directory === undefined) {
      directory = new RunDirectory(runs, this.#files);
      this.#directories.set(runs, directory);
    }
    return directory;
  }

  /**
   * Searches an SSTable and, if it contains `key`, leaves `#block` on that row. `key` must not be
   * above the SSTable's last key.
   */
  #find({ sstable, file }: SSTableFilter, key: Uint8Array): boolean {
    const block = this.#block;
    let { rootOffset: offset, rootBytes: length } = sstable;
    for (let level = sstable.height; level > 0; level--) {
      try {
        this.#open(this.#files.indexCache, file, offset, length);
      } catch (error) {
        block.open(this.#files.bypassIndexBlock(error, sstable, { level, offset, length }), length);
      }
      block.goTo(block.search(key));
      offset = readUint32(block.bytes, block.valueStart);
      length = readUint32(block.bytes, block.valueStart + 4);
    }
    const cache = this.#files.dataCacheOf(sstable);
    // A block of large rows has few of them, so it is rarely needed again.
    if (!hasLargeRows(sstable) || cache.admits(file, offset))
      this.#open(cache, file, offset, length);
    else block.open(cache.readUncached(file, offset, length), length);
    block.search(key);
    return block.isExact;
  }

  #open(cache: BlockCache, file: SSTableFile, offset: number, length: number): void {
    if (length > maxRegularBlockBytes) {
      this.#block.open(cache.readUncached(file, offset, length), length);
      return;
    }
    const slot = cache.slotOf(file, offset, length);
    this.#block.open(cache.slabOf(slot), length, cache.startOf(slot));
  }
}

/**
 * Reports whether any SSTable of a run overlaps a range. A seek into the space between two SSTables
 * would read one of them, and fail on damage that does not concern the range.
 */
function overlaps(segments: readonly SSTable[], start?: Uint8Array, end?: Uint8Array): boolean {
  const first = segments[start === undefined ? 0 : sstableIndexOf(segments, start)];
  return first !== undefined && (end === undefined || compareKeys(first.firstKey, end) < 0);
}
