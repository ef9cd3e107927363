// Checks the structure of SSTables that come from outside, such as those in a backup.
//
// The readers in read/ trust any block whose checksum is right, because validation would slow down
// every read. A checksum proves nothing about a file that a faulty tool has rewritten, so such
// files pass through this check once before a reader sees them. Its time is proportional to the
// size of the files, whatever they contain.

import { compareRanges, copyRange, emptyBytes, readUint32 } from "../../../base/bytes.ts";
import { newRowSlot } from "../backend.ts";
import { DatabaseDamagedError } from "../errors.ts";
import { blockChecksumBytes, blockFrameBytes, blockHeaderBytes } from "./format/block.ts";
import {
  buildFilter,
  filterBytesFor,
  hashKey,
  lineBytes,
  linesPerBlock,
} from "./format/bloom-filter.ts";
import { RowBlock, RowBlockBuilder } from "./format/row-block.ts";
import { allRuns, type SSTable, type Version } from "./format/version.ts";

/** The file that holds an SSTable. Errors name `path`, and add `start` to their offsets. */
export interface CheckedFile {
  readonly path: string;
  readonly start: number;
  /** Reads a block and verifies its checksum, as `SSTableFile.readBlock` does. */
  readBlock(offset: number, length: number, target: Buffer): Buffer;
}

const pointerBytes = 8;
/** The smallest block has one row with a key of one byte, that row's offset and the row count. */
const minBlockBytes = blockFrameBytes + 4 + 2 + 2;

/** Throws a DatabaseDamagedError unless every SSTable is well formed and matches its metadata. */
export function checkSSTables(version: Version, fileOf: (name: string) => CheckedFile): void {
  const sstables = allRuns(version).flatMap((run) => run.segments);
  // SSTables that share bytes could multiply the work, and would share entries in the block cache.
  const ends = new Map<string, number>();
  for (const sstable of sstables.sort((a, b) => a.rootOffset - b.rootOffset)) {
    const end = sstable.rootOffset + sstable.rootBytes + filterBytesFor(sstable.rows);
    const check = new SSTableCheck(sstable, fileOf(sstable.file), end - sstable.bytes);
    check.run(ends.get(sstable.file) ?? 0);
    ends.set(sstable.file, end);
  }
}

class SSTableCheck {
  readonly #sstable: SSTable;
  readonly #file: CheckedFile;
  readonly #start: number;
  /** Bytes of data and index blocks that have not been visited yet. */
  #unreadBytes: number;
  readonly #hashes: Int32Array;
  #rows = 0;
  #tombstones = 0;
  /** The row that was decoded last, and the last row of a data block. */
  readonly #row = newRowSlot();
  readonly #previous = newRowSlot();
  readonly #builder = new RowBlockBuilder();
  #dataBuffer: Buffer = emptyBytes;

  constructor(sstable: SSTable, file: CheckedFile, start: number) {
    this.#sstable = sstable;
    this.#file = file;
    this.#start = start;
    this.#unreadBytes = sstable.rootOffset + sstable.rootBytes - start;
    this.#hashes = new Int32Array(sstable.rows);
  }

  /** `minStart` is the end of the previous SSTable in the same file. */
  run(minStart: number): void {
    const { rootOffset, rootBytes, height, rows, tombstones, lastKey } = this.#sstable;
    if (this.#start < minStart) throw this.#damaged(rootOffset, "two SSTables overlap");
    this.#visit(rootOffset, rootBytes, height);
    const isAsListed = this.#rows === rows && this.#tombstones === tombstones;
    if (!isAsListed || this.#compareWithPrevious(lastKey, lastKey.length) !== 0)
      throw this.#damaged(rootOffset, "an SSTable differs from its entry in the manifest");
    this.#checkFilter(rootOffset + rootBytes);
  }

  #visit(offset: number, length: number, level: number): void {
    const { rootOffset, rootBytes } = this.#sstable;
    this.#unreadBytes -= length;
    const isInside = offset >= this.#start && offset + length <= rootOffset + rootBytes;
    if (!isInside || length < minBlockBytes || this.#unreadBytes < 0)
      throw this.#damaged(rootOffset, "an index points outside its SSTable");
    const bytes = this.#file.readBlock(offset, length, level === 0 ? this.#dataBuffer : emptyBytes);
    const block = new RowBlock().open(bytes, length);
    if (level === 0) this.#dataBuffer = bytes;
    this.#checkRows(block, offset, length, level === 0);
    for (let index = 0; level > 0 && index < block.count; index++) {
      block.goTo(index);
      const { valueStart, valueEnd } = block;
      if (valueEnd - valueStart !== pointerBytes)
        throw this.#damaged(offset, "an index row is malformed");
      this.#visit(readUint32(bytes, valueStart), readUint32(bytes, valueStart + 4), level - 1);
      if (this.#compareWithPrevious(this.#row.key, block.copyKey(this.#row.key)) !== 0)
        throw this.#damaged(offset, "an index row does not name the last key of its block");
    }
  }

  /**
   * Decodes the rows and encodes them again. Equal bytes prove everything that the readers assume,
   * for example that each key shares as much as possible with the first.
   */
  #checkRows(block: RowBlock, offset: number, length: number, isData: boolean): void {
    const [row, builder] = [this.#row, this.#builder];
    row.source = block.bytes;
    let decodedBytes = 0;
    for (let index = 0; index < block.count; index++) {
      block.goTo(index);
      const { valueStart, valueEnd } = block;
      decodedBytes += 1 + valueEnd - valueStart;
      if (!block.isRowInBounds(length, row.key.length) || decodedBytes > length)
        throw this.#damaged(offset, "a row is malformed");
      row.keyLength = block.copyKey(row.key);
      row.valueStart = valueStart;
      row.valueEnd = valueEnd;
      row.isTombstone = block.isTombstone;
      builder.add(row);
      if (isData) this.#countRow(offset);
    }
    const end = length - blockChecksumBytes;
    const isSame =
      block.count > 0 &&
      builder.finish() === length &&
      builder.bytes.compare(block.bytes, blockHeaderBytes, end, blockHeaderBytes, end) === 0;
    if (!isSame) throw this.#damaged(offset, "a block of rows is malformed");
  }

  #countRow(offset: number): void {
    const { key, keyLength, isTombstone } = this.#row;
    const { firstKey } = this.#sstable;
    const isInOrder =
      this.#rows === 0
        ? compareRanges(key, 0, keyLength, firstKey, 0, firstKey.length) === 0
        : this.#compareWithPrevious(key, keyLength) > 0;
    if (!isInOrder) throw this.#damaged(offset, "a key is out of order");
    this.#hashes[this.#rows++] = hashKey(key, keyLength);
    if (isTombstone) this.#tombstones++;
    this.#previous.keyLength = copyRange(key, 0, keyLength, this.#previous.key, 0);
  }

  #compareWithPrevious(key: Uint8Array, length: number): number {
    return compareRanges(key, 0, length, this.#previous.key, 0, this.#previous.keyLength);
  }

  #checkFilter(start: number): void {
    const filter = buildFilter(this.#hashes);
    const pageBytes = linesPerBlock * lineBytes;
    for (let at = 0, offset = start; at < filter.length; at += pageBytes) {
      const page = filter.subarray(at, at + pageBytes);
      const block = this.#file.readBlock(offset, page.length + blockFrameBytes, this.#dataBuffer);
      if (!page.equals(block.subarray(blockHeaderBytes, blockHeaderBytes + page.length)))
        throw this.#damaged(offset, "a Bloom filter does not match its keys");
      offset += page.length + blockFrameBytes;
    }
  }

  #damaged(offset: number, problem: string): DatabaseDamagedError {
    return new DatabaseDamagedError(this.#file.path, this.#file.start + offset, problem);
  }
}
