// A cursor over one sorted run, in either direction, including tombstones. It has a private copy of
// the current block, so other reads may happen between two steps. Only the data block found by the
// initial seek goes through the block cache, so that scans do not evict hot blocks.

import { compareRanges, copyRange, emptyBytes, readUint32 } from "../../../../base/bytes.ts";
import { maxBackendKeyBytes } from "../../backend.ts";
import type { Row } from "../../row.ts";
import { maxUsualBlockBytes } from "../format/block.ts";
import { RowBlock } from "../format/row-block.ts";
import type { Segment } from "../format/version.ts";
import type { OpenFiles } from "./open-files.ts";

/** The cursor's position in one index block. */
interface Step {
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
  isAtSegmentEdge = false;
  readonly #files: OpenFiles;
  readonly #buffer = Buffer.allocUnsafeSlow(maxUsualBlockBytes);
  readonly #rows = new RowBlock();
  readonly #guide = new RowBlock();
  /** The position in each index block, from the root down. */
  readonly #path: Step[] = [];
  #segments: readonly Segment[] = [];
  #segmentIndex = 0;
  #rowIndex = 0;
  #direction: 1 | -1 = 1;

  constructor(files: OpenFiles) {
    this.#files = files;
  }

  get segment(): Segment {
    return this.#segments[this.#segmentIndex] as Segment;
  }

  /**
   * Seeks to the first row at or above `bound` when going forward, or to the last row below it when
   * going backward. Returns false if there is no such row.
   */
  begin(segments: readonly Segment[], direction: 1 | -1, bound: Uint8Array | undefined): boolean {
    this.#segments = segments;
    this.#direction = direction;
    this.source = this.#buffer;
    if (bound === undefined)
      return this.#enter(direction === 1 ? 0 : segments.length - 1, undefined);
    const index = segmentIndexOf(segments, bound);
    if (direction === 1) return this.#enter(index, bound);
    return this.#enter(index, bound) ? this.next() : this.#enter(index - 1, undefined);
  }

  /** Advances to the next row. Returns false at the end of the run. */
  next(): boolean {
    this.isAtSegmentEdge = false;
    const index = this.#rowIndex + this.#direction;
    if (index < 0 || index >= this.#rows.count) return this.#nextBlock();
    this.#show(index);
    return true;
  }

  nextSegment(): boolean {
    return this.#enter(this.#segmentIndex + this.#direction, undefined);
  }

  #nextBlock(): boolean {
    for (let step = this.#path.at(-1); step !== undefined; step = this.#path.at(-1)) {
      step.index += this.#direction;
      if (step.index >= 0 && step.index < step.count) {
        this.#openGuide(step.offset, step.length);
        this.#follow(step.index, undefined);
        return true;
      }
      this.#path.pop();
    }
    return this.nextSegment();
  }

  #enter(index: number, key: Uint8Array | undefined): boolean {
    if (index < 0 || index >= this.#segments.length) return false;
    this.#segmentIndex = index;
    this.#path.length = 0;
    this.isAtSegmentEdge = key === undefined;
    this.#descend(this.segment.rootOffset, this.segment.rootBytes, key);
    return true;
  }

  /**
   * Descends from a block to the first row at or above `key`, which must exist in that subtree.
   * Without a key, descends to the subtree's first row in the scan direction.
   */
  #descend(offset: number, length: number, key: Uint8Array | undefined): void {
    const isLeaf = this.#path.length === this.segment.height;
    const block = isLeaf
      ? this.#openRows(offset, length, key !== undefined)
      : this.#openGuide(offset, length);
    const edge = this.#direction === 1 ? 0 : block.count - 1;
    const index = key === undefined ? edge : block.search(key);
    if (isLeaf) return this.#show(index);
    this.#path.push({ offset, length, count: block.count, index });
    this.#follow(index, key);
  }

  #follow(index: number, key: Uint8Array | undefined): void {
    this.#guide.goTo(index);
    const { bytes, valueStart } = this.#guide;
    this.#descend(readUint32(bytes, valueStart), readUint32(bytes, valueStart + 4), key);
  }

  #openGuide(offset: number, length: number): RowBlock {
    const files = this.#files;
    return this.#guide.open(files.guides.get(files.get(this.segment.file), offset, length), length);
  }

  #openRows(offset: number, length: number, isSought: boolean): RowBlock {
    const file = this.#files.get(this.segment.file);
    if (isSought && length <= maxUsualBlockBytes) {
      copyRange(
        this.#files.rowsOf(this.segment).get(file, offset, length),
        0,
        length,
        this.source,
        0,
      );
    } else {
      this.source = file.readBlock(offset, length, this.source);
    }
    return this.#rows.open(this.source, length);
  }

  #show(index: number): void {
    const rows = this.#rows;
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
export function segmentIndexOf(segments: readonly Segment[], key: Uint8Array): number {
  let low = 0;
  let high = segments.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareKeys((segments[middle] as Segment).lastKey, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Compares two keys. For short keys, a loop is faster than a call to Buffer.compare. */
export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  return compareRanges(a, 0, a.length, b, 0, b.length);
}
