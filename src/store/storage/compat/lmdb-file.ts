// Reads a format 1 database, which is an LMDB file as written by the npm package lmdb 3.5 on a
// 64-bit little-endian machine.
//
// LMDB has no checksums, so the reader validates the structure instead. Every page must have the
// expected number and kind, keys must be ascending, and each tree must have the number of rows that
// its record states.

import { emptyBytes } from "../../../base/bytes.ts";
import type { DiskFile } from "../../../io/disk/disk.ts";
import { readAt } from "../../../io/disk/with-file.ts";
import { maxBackendKeyBytes } from "../backend.ts";
import { DatabaseDamagedError } from "../errors.ts";

const magic = 0xbeefc0de;
const dataVersion = 2;
/**
 * Field offsets in MDB_page_header, MDB_meta (counted from the start of its page), MDB_db and
 * MDB_node, in that order.
 */
const pageAt = { number: 0, flags: 18, listBytes: 20, end: 24 };
const metaAt = { magic: 24, version: 28, pageBytes: 48, mainTree: 96, transaction: 152, end: 160 };
const treeAt = { depth: 6, rows: 32, root: 40, end: 48 };
const nodeAt = { valueBytes: 0, flags: 4, keyBytes: 6, end: 8 };
const PageKind = { branch: 1, leaf: 2, overflow: 4 } as const;
const kindMask = 0x6f;
const overflowValueFlag = 1;
const maxDepth = 32;

export type LmdbRow = readonly [key: Buffer, value: Buffer];

export async function isLmdbFile(file: DiskFile): Promise<boolean> {
  const bytes = await readAt(file, metaAt.magic, 4);
  return bytes.length === 4 && bytes.readUInt32LE() === magic;
}

/**
 * A read-only LMDB file. Every method throws a DatabaseDamagedError if the file fails validation.
 */
export class LmdbFile {
  readonly #path: string;
  readonly #fileBytes: number;
  readonly #file: DiskFile;
  readonly #pageBytes: number;
  readonly #mainTree: Buffer;

  constructor(path: string, fileBytes: number, file: DiskFile) {
    this.#path = path;
    this.#fileBytes = fileBytes;
    this.#file = file;
    const first = this.#meta(0);
    this.#pageBytes = first.readUInt32LE(metaAt.pageBytes);
    this.#require(
      this.#pageBytes >= 512 && this.#pageBytes <= 65_536,
      0,
      "the page size is invalid",
    );
    const second = this.#meta(this.#pageBytes);
    const isFirst = numberAt(first, metaAt.transaction) >= numberAt(second, metaAt.transaction);
    this.#mainTree = (isFirst ? first : second).subarray(
      metaAt.mainTree,
      metaAt.mainTree + treeAt.end,
    );
  }

  /** Yields each table's name and its rows in key order. */
  *tables(): Generator<readonly [string, Iterable<LmdbRow>]> {
    for (const [name, tree] of this.#rowsOf(this.#mainTree)) {
      yield [name.toString("latin1").replace(/\0$/, ""), this.#rowsOf(tree)];
    }
  }

  *#rowsOf(tree: Buffer): Generator<LmdbRow> {
    this.#require(tree.length === treeAt.end, 0, "a table's tree record is invalid");
    const depth = tree.readUInt16LE(treeAt.depth);
    const root = depth === 0 ? 0 : numberAt(tree, treeAt.root) * this.#pageBytes;
    this.#require(depth <= maxDepth, root, "a tree is too deep");
    let previous: Buffer = emptyBytes;
    let rows = 0;
    for (const offset of depth === 0 ? [] : this.#leavesOf(root, depth)) {
      for (const node of this.#nodesOf(offset, PageKind.leaf)) {
        const row = this.#rowOf(node, offset);
        this.#require(previous.compare(row[0]) < 0, offset, "keys are out of order");
        [previous] = row;
        rows++;
        yield row;
      }
    }
    this.#require(
      rows === numberAt(tree, treeAt.rows),
      root,
      "a tree's row count does not match its record",
    );
  }

  *#leavesOf(offset: number, depth: number): Generator<number> {
    if (depth === 1) return yield offset;
    for (const node of this.#nodesOf(offset, PageKind.branch)) {
      yield* this.#leavesOf(node.readUIntLE(0, 6) * this.#pageBytes, depth - 1);
    }
  }

  /**
   * Returns the nodes of a page. Each buffer extends from the start of its node to the end of the
   * page.
   */
  #nodesOf(offset: number, kind: number): Buffer[] {
    const page = this.#page(offset, kind, this.#pageBytes - pageAt.end);
    const count = page.readUInt16LE(pageAt.listBytes) >> 1;
    this.#require(
      count > 0 && pageAt.end + 2 * count <= page.length,
      offset,
      "a page's node count is invalid",
    );
    return Array.from({ length: count }, (_, at) => {
      const node = page.subarray(pageAt.end + page.readUInt16LE(pageAt.end + 2 * at));
      this.#require(node.length >= nodeAt.end, offset, "a row lies outside its page");
      return node;
    });
  }

  #rowOf(node: Buffer, offset: number): LmdbRow {
    const keyEnd = nodeAt.end + node.readUInt16LE(nodeAt.keyBytes);
    const valueBytes = node.readUInt32LE(nodeAt.valueBytes);
    const isOverflow = (node.readUInt16LE(nodeAt.flags) & overflowValueFlag) !== 0;
    const end = keyEnd + (isOverflow ? 8 : valueBytes);
    const key = node.subarray(nodeAt.end, keyEnd);
    this.#require(
      end <= node.length && key.length <= maxBackendKeyBytes,
      offset,
      "a row is too long",
    );
    if (!isOverflow) return [key, node.subarray(keyEnd, end)];
    const pages = this.#page(
      numberAt(node, keyEnd) * this.#pageBytes,
      PageKind.overflow,
      valueBytes,
    );
    return [key, pages.subarray(pageAt.end)];
  }

  #page(offset: number, kind: number, contentBytes: number): Buffer {
    const page = this.#read(offset, pageAt.end + contentBytes);
    const isInPlace = numberAt(page, pageAt.number) * this.#pageBytes === offset;
    const isOfKind = (page.readUInt16LE(pageAt.flags) & kindMask) === kind;
    this.#require(isInPlace && isOfKind, offset, "a page has the wrong number or kind");
    return page;
  }

  #meta(offset: number): Buffer {
    const meta = this.#read(offset, metaAt.end);
    const isMeta =
      meta.readUInt32LE(metaAt.magic) === magic &&
      meta.readUInt16LE(metaAt.version) === dataVersion;
    this.#require(isMeta, offset, "a meta page is invalid");
    return meta;
  }

  #read(offset: number, length: number): Buffer {
    this.#require(offset + length <= this.#fileBytes, this.#fileBytes, "the file is truncated");
    const bytes = Buffer.allocUnsafe(length);
    this.#require(
      this.#file.readNow(bytes, length, offset) === length,
      offset,
      "the file is truncated",
    );
    return bytes;
  }

  #require(condition: boolean, offset: number, problem: string): void {
    if (!condition) throw new DatabaseDamagedError(this.#path, offset, problem);
  }
}

function numberAt(bytes: Buffer, at: number): number {
  return Number(bytes.readBigUInt64LE(at));
}
