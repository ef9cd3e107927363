// Writes SSTables from rows in key order. An SSTable consists of data blocks, a tree of index
// blocks that is built bottom-up as they fill, and a Bloom filter. An index row maps a block's last
// key to that block's offset and length (4 bytes each).

import { assert } from "../../../../base/assert.ts";
import { emptyBytes, writeUint32 } from "../../../../base/bytes.ts";
import { maxBackendKeyBytes } from "../../backend.ts";
import type { Row } from "../../row.ts";
import { blockFrameBytes, blockHeaderBytes } from "./block.ts";
import { buildFilter, hashKey, lineBytes, linesPerBlock } from "./bloom-filter.ts";
import type { FileWriter } from "./file-writer.ts";
import { RowBlock, RowBlockBuilder } from "./row-block.ts";
import type { SSTable } from "./version.ts";

interface Level {
  readonly builder: RowBlockBuilder;
  /** The index row that points to the block last written at this level. */
  readonly pointer: Omit<Row, "keyLength"> & { keyLength: number };
}

export class SSTableWriter {
  /** Number of rows in the SSTable that is being written. */
  rows = 0;
  readonly #file: FileWriter;
  readonly #blockBytes: number;
  readonly #levels: Level[] = [];
  readonly #reader = new RowBlock();
  #hashes = new Int32Array(16);
  #height = 0;
  #tombstones = 0;
  #firstKey: Uint8Array = emptyBytes;
  #start = 0;

  constructor(file: FileWriter, blockBytes: number) {
    this.#file = file;
    this.#blockBytes = blockBytes;
  }

  add(row: Row): void {
    if (this.rows === 0) {
      this.#firstKey = Uint8Array.from(row.key.subarray(0, row.keyLength));
      this.#start = this.#file.offset;
      this.#height = 0;
      this.#tombstones = 0;
    } else if (this.rows === this.#hashes.length) {
      const larger = new Int32Array(4 * this.rows);
      larger.set(this.#hashes);
      this.#hashes = larger;
    }
    this.#hashes[this.rows++] = hashKey(row.key, row.keyLength);
    if (row.isTombstone) this.#tombstones++;
    this.#addTo(0, row);
  }

  /** Completes the SSTable, which must have at least one row. The next row starts a new one. */
  finish(): Omit<SSTable, "fileBytes"> {
    const file = this.#file;
    for (let level = 0; level < this.#height; level++)
      this.#addTo(level + 1, this.#writeBlock(level));
    const rootOffset = file.offset;
    const { key, keyLength } = this.#writeBlock(this.#height);
    const rootBytes = file.offset - rootOffset;
    this.#writeFilter();
    assert(file.offset < 2 ** 32, "file is too large for 32-bit offsets");
    const { rows } = this;
    this.rows = 0;
    return {
      file: file.name,
      bytes: file.offset - this.#start,
      rows,
      tombstones: this.#tombstones,
      firstKey: this.#firstKey,
      lastKey: Uint8Array.from(key.subarray(0, keyLength)),
      height: this.#height,
      rootOffset,
      rootBytes,
    };
  }

  #addTo(level: number, row: Row): void {
    if (level === this.#levels.length) this.#levels.push(newLevel());
    if (level > this.#height) this.#height = level;
    const { builder } = this.#levels[level] as Level;
    // An index block needs at least two rows. Otherwise the levels would never narrow to a single
    // root.
    const canEndBlock = builder.count > (level === 0 ? 0 : 1);
    if (canEndBlock && builder.bytesWith(row) > this.#blockBytes)
      this.#addTo(level + 1, this.#writeBlock(level));
    builder.add(row);
  }

  #writeBlock(level: number): Row {
    const { builder, pointer } = this.#levels[level] as Level;
    const length = builder.finish();
    const block = this.#reader.open(builder.bytes, length);
    block.goTo(block.count - 1);
    pointer.keyLength = block.copyKey(pointer.key);
    writeUint32(pointer.source, writeUint32(pointer.source, 0, this.#file.offset), length);
    this.#file.addBlock(builder.bytes, length);
    return pointer;
  }

  #writeFilter(): void {
    const filter = buildFilter(this.#hashes.subarray(0, this.rows));
    const pageBytes = Math.min(filter.length, linesPerBlock * lineBytes);
    const block = Buffer.allocUnsafe(pageBytes + blockFrameBytes);
    for (let at = 0; at < filter.length; at += pageBytes) {
      this.#file.addBlock(
        block,
        filter.copy(block, blockHeaderBytes, at, at + pageBytes) + blockFrameBytes,
      );
    }
  }
}

function newLevel(): Level {
  const [key, source] = [Buffer.allocUnsafe(maxBackendKeyBytes), Buffer.allocUnsafe(8)];
  const pointer = { key, keyLength: 0, source, valueStart: 0, valueEnd: 8, isTombstone: false };
  return { builder: new RowBlockBuilder(), pointer };
}
