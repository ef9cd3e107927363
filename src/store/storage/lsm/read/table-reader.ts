// Point lookups and range scans over the sorted runs of a table. Reads are synchronous, and a
// scan's visitor may start other reads. Corruption throws a DatabaseDamagedError.

import { compareRanges, readUint32 } from "../../../../base/bytes.ts";
import type { ScanRange } from "../../backend.ts";
import { hashKey } from "../format/bloom-filter.ts";
import { RowBlock } from "../format/row-block.ts";
import type { SortedRun, SSTable } from "../format/version.ts";
import { MergingIterator } from "./merging-iterator.ts";
import type { OpenFiles } from "./open-files.ts";
import { compareKeys, RunCursor, sstableIndexOf } from "./run-cursor.ts";
import type { SSTableFilter } from "./sstable-filter.ts";

/** Cost of seeking in one additional run, expressed as a number of rows skipped. */
const rowsPerSeek = 8;

export class TableReader {
  readonly #files: OpenFiles;
  readonly #block = new RowBlock();
  readonly #idleCursors: RunCursor[] = [];
  /** For each list of runs, the Bloom filters indexed by run and SSTable. */
  readonly #filters = new WeakMap<readonly SortedRun[], SSTableFilter[][]>();
  readonly #candidates: SSTableFilter[] = [];

  constructor(files: OpenFiles) {
    this.#files = files;
  }

  /** Returns the value of `key`, or undefined. The result is valid until the next read. */
  view(runs: readonly SortedRun[], key: Uint8Array): Buffer | undefined {
    const hash = hashKey(key, key.length);
    const candidates = this.#candidates;
    const count = this.#findCandidates(runs, key);
    for (let at = 0; at < count; at++) (candidates[at] as SSTableFilter).prefetch(hash);
    for (let at = 0; at < count; at++) {
      const filter = candidates[at] as SSTableFilter;
      if (!filter.mayContain(hash) || !this.#find(filter.sstable, key)) continue;
      const { bytes, valueStart, valueEnd, isTombstone } = this.#block;
      return isTombstone ? undefined : bytes.subarray(valueStart, valueEnd);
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

  /**
   * Fills `#candidates` with the filter of each SSTable whose key range contains `key`, newest
   * first. Returns their number.
   */
  #findCandidates(runs: readonly SortedRun[], key: Uint8Array): number {
    const filters = this.#filtersOf(runs);
    let count = 0;
    for (let age = 0; age < runs.length; age++) {
      const { segments } = runs[age] as SortedRun;
      const index = sstableIndexOf(segments, key);
      if (index === segments.length || compareKeys(key, (segments[index] as SSTable).firstKey) < 0)
        continue;
      this.#candidates[count++] = filters[age]?.[index] as SSTableFilter;
    }
    return count;
  }

  #filtersOf(runs: readonly SortedRun[]): SSTableFilter[][] {
    let filters = this.#filters.get(runs);
    if (filters === undefined) {
      filters = runs.map(({ segments }) => segments.map((one) => this.#files.filterOf(one)));
      this.#filters.set(runs, filters);
    }
    return filters;
  }

  /**
   * Searches an SSTable and, if it contains `key`, leaves `#block` on that row. `key` must not be
   * above the SSTable's last key.
   */
  #find(sstable: SSTable, key: Uint8Array): boolean {
    const file = this.#files.get(sstable.file);
    const block = this.#block;
    let { rootOffset: offset, rootBytes: length } = sstable;
    for (let level = sstable.height; level > 0; level--) {
      block.open(this.#files.indexCache.get(file, offset, length), length);
      block.goTo(block.search(key));
      offset = readUint32(block.bytes, block.valueStart);
      length = readUint32(block.bytes, block.valueStart + 4);
    }
    block.open(this.#files.dataCacheOf(sstable).get(file, offset, length), length).search(key);
    return block.isExact;
  }
}

function overlaps(segments: readonly SSTable[], start?: Uint8Array, end?: Uint8Array): boolean {
  if (start !== undefined && compareKeys((segments.at(-1) as SSTable).lastKey, start) < 0)
    return false;
  return end === undefined || compareKeys((segments[0] as SSTable).firstKey, end) < 0;
}
