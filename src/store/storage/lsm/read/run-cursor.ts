// A cursor over one sorted run, in either direction, including tombstones. It has a private copy of
// the current block, so other reads may happen between two steps. Only the data block found by the
// initial seek goes through the block cache, so that scans do not evict hot blocks.

import { compareRanges, copyRange, emptyBytes, readUint32 } from "../../../../base/bytes.ts";
import { maxBackendKeyBytes } from "../../backend.ts";
import type { Row } from "../../row.ts";
import { maxRegularBlockBytes } from "../format/block.ts";
import { RowBlock } from "../format/row-block.ts";
import type { SSTable } from "../format/version.ts";
import type { OpenFiles } from "./open-files.ts";

/** How much a prefetch loads beyond the next block of a forward scan. */
const scanAheadBytes = 64 * 1024;

/** The cursor's position in one index block. */
interface IndexPosition {
  readonly offset: number;
  readonly length: number;
  readonly count: number;
  index: number;
}

export class RunCursor implements Row {
  readonly key = Buffer.allocUnsafe(maxBackendKeyBytes);
  keyLength = 0;
  source: Buffer = emptyBytes;
  valueStart = 0;
  valueEnd = 0;
  isTombstone = false;
  /** Position of the cursor's run among the table's runs. A lower number is newer. */
  age = 0;
  /**
   * Whether the cursor has just entered its current SSTable at the edge and has not moved since.
   */
  isAtSSTableEdge = false;
  readonly #files: OpenFiles;
  readonly #buffer = Buffer.allocUnsafeSlow(maxRegularBlockBytes);
  readonly #dataBlock = new RowBlock();
  readonly #indexBlock = new RowBlock();
  /** The position in each index block, from the root down. */
  readonly #path: IndexPosition[] = [];
  #sstables: readonly SSTable[] = [];
  #sstableIndex = 0;
  #rowIndex = 0;
  #direction: 1 | -1 = 1;

  constructor(files: OpenFiles) {
    this.#files = files;
  }

  get sstable(): SSTable {
    return this.#sstables[this.#sstableIndex] as SSTable;
  }

  /**
   * Seeks to the first row at or above `bound` when going forward, or to the last row below it when
   * going backward. Returns false if there is no such row.
   */
  seek(segments: readonly SSTable[], direction: 1 | -1, bound: Uint8Array | undefined): boolean {
    this.#sstables = segments;
    this.#direction = direction;
    this.source = this.#buffer;
    if (bound === undefined)
      return this.#enter(direction === 1 ? 0 : segments.length - 1, undefined);
    const index = sstableIndexOf(segments, bound);
    if (direction === 1) return this.#enter(index, bound);
    return this.#enter(index, bound) ? this.next() : this.#enter(index - 1, undefined);
  }

  /** Advances to the next row. Returns false at the end of the run. */
  next(): boolean {
    this.isAtSSTableEdge = false;
    const index = this.#rowIndex + this.#direction;
    if (index < 0 || index >= this.#dataBlock.count) return this.#nextBlock();
    this.#loadRow(index);
    return true;
  }

  nextSSTable(): boolean {
    return this.#enter(this.#sstableIndex + this.#direction, undefined);
  }

  #nextBlock(): boolean {
    for (let step = this.#path.at(-1); step !== undefined; step = this.#path.at(-1)) {
      step.index += this.#direction;
      if (step.index >= 0 && step.index < step.count) {
        this.#openIndexBlock(step.offset, step.length, this.#path.length - 1);
        this.#follow(step.index, undefined);
        return true;
      }
      this.#path.pop();
    }
    return this.nextSSTable();
  }

  #enter(index: number, key: Uint8Array | undefined): boolean {
    if (index < 0 || index >= this.#sstables.length) return false;
    this.#sstableIndex = index;
    this.#path.length = 0;
    this.isAtSSTableEdge = key === undefined;
    this.#descend(this.sstable.rootOffset, this.sstable.rootBytes, key);
    return true;
  }

  /**
   * Descends from a block to the first row at or above `key`, which must exist in that subtree.
   * Without a key, descends to the subtree's first row in the scan direction.
   */
  #descend(offset: number, length: number, key: Uint8Array | undefined): void {
    const isLeaf = this.#path.length === this.sstable.height;
    const block = isLeaf
      ? this.#openDataBlock(offset, length, key !== undefined)
      : this.#openIndexBlock(offset, length, this.#path.length);
    const edge = this.#direction === 1 ? 0 : block.count - 1;
    const index = key === undefined ? edge : block.search(key);
    if (isLeaf) return this.#loadRow(index);
    this.#path.push({ offset, length, count: block.count, index });
    this.#follow(index, key);
  }

  #follow(index: number, key: Uint8Array | undefined): void {
    this.#indexBlock.goTo(index);
    const { bytes, valueStart } = this.#indexBlock;
    this.#descend(readUint32(bytes, valueStart), readUint32(bytes, valueStart + 4), key);
  }

  #openIndexBlock(offset: number, length: number, depth: number): RowBlock {
    const files = this.#files;
    const { sstable } = this;
    try {
      const bytes = files.indexCache.get(files.get(sstable.file), offset, length);
      return this.#indexBlock.open(bytes, length);
    } catch (error) {
      const place = { level: sstable.height - depth, offset, length };
      return this.#indexBlock.open(files.bypassIndexBlock(error, sstable, place), length);
    }
  }

  #openDataBlock(offset: number, length: number, isSeek: boolean): RowBlock {
    const file = this.#files.get(this.sstable.file);
    if (isSeek && length <= maxRegularBlockBytes) {
      copyRange(
        this.#files.dataCacheOf(this.sstable).get(file, offset, length),
        0,
        length,
        this.source,
        0,
      );
    } else {
      this.source = file.readBlock(
        offset,
        length,
        this.source,
        !isSeek && this.#direction === 1 ? scanAheadBytes : 0,
      );
    }
    return this.#dataBlock.open(this.source, length);
  }

  #loadRow(index: number): void {
    const rows = this.#dataBlock;
    rows.goTo(index);
    this.#rowIndex = index;
    this.keyLength = rows.copyKey(this.key);
    this.valueStart = rows.valueStart;
    this.valueEnd = rows.valueEnd;
    this.isTombstone = rows.isTombstone;
  }
}

/**
 * Returns the index of the first SSTable whose last key is at or above `key`, or the number of
 * SSTables if there is none.
 */
export function sstableIndexOf(segments: readonly SSTable[], key: Uint8Array): number {
  let low = 0;
  let high = segments.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareKeys((segments[middle] as SSTable).lastKey, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Compares two keys. For short keys, a loop is faster than a call to Buffer.compare. */
export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  return compareRanges(a, 0, a.length, b, 0, b.length);
}
