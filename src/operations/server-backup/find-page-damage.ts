// Checks the pages of a SQLite database against https://www.sqlite.org/fileformat.html. It interprets
// no SQL, so the result does not depend on the version, functions or extensions of the app's SQLite.
//
// Every page must belong to exactly one b-tree, overflow chain or free list. The cells and free space
// of a page must add up to its size, the fields of a record to its length, and rowids must ascend.
//
// An app chooses the file's contents. The check therefore reads each page at most once, limits its
// recursion and memory, and quotes nothing from the file but page numbers.

import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";

const headerBytes = 100;
/** SQLite reserves the page with this offset for its locks. */
const lockOffset = 0x4000_0000;
/** SQLite itself reads no tree that is deeper than 20. */
const maxDepth = 64;
/** Only this much of a row of the schema is examined. */
const maxSchemaRowBytes = 2 ** 20;
const pageTypes = new Map([
  [2, { isLeaf: false, isTable: false }],
  [5, { isLeaf: false, isTable: true }],
  [10, { isLeaf: true, isTable: false }],
  [13, { isLeaf: true, isTable: true }],
]);
/** The sizes of the serial types below 12. Larger types are blobs and texts. */
const fixedFieldBytes = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];

/**
 * Describes the first violation of the format, if any. The file must pass `isDatabase`, and must
 * neither be encrypted nor need its journal. Rejects if it cannot be read.
 */
export async function findPageDamage(path: string): Promise<string | undefined> {
  const file = await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const { buffer } = await file.read(Buffer.alloc(headerBytes), 0, headerBytes, 0);
    await new PageCheck(buffer, (await file.stat()).size, file).run();
    return undefined;
  } catch (error) {
    if (error instanceof FormatError) return error.message;
    throw error;
  } finally {
    await file.close();
  }
}

class FormatError extends Error {}

/** The state of an in-order walk. */
interface Tree {
  readonly isSchema: boolean;
  lastRowid: number;
}

class PageCheck {
  readonly #header: Buffer;
  readonly #file: FileHandle;
  readonly #pageBytes: number;
  readonly #usableBytes: number;
  /** Has one entry for each page. The first is that of page 1. */
  readonly #isUsed: Uint8Array;

  constructor(header: Buffer, fileBytes: number, file: FileHandle) {
    this.#header = header;
    this.#file = file;
    this.#pageBytes = header.readUInt16BE(16) === 1 ? 65_536 : header.readUInt16BE(16);
    this.#usableBytes = this.#pageBytes - header.readUInt8(20);
    if (this.#usableBytes < 480) throw new FormatError("the page size is invalid");
    const stored = Math.floor(fileBytes / this.#pageBytes);
    const hasPageCount = header.readUInt32BE(24) === header.readUInt32BE(92);
    const pages = (hasPageCount && header.readUInt32BE(28)) || stored;
    if (pages > stored) throw new FormatError(`the file has only ${stored} of ${pages} pages`);
    this.#isUsed = new Uint8Array(pages);
  }

  async run(): Promise<void> {
    this.#claimReservedPages();
    await this.#walkFreeList();
    await this.#walkTree(1, { isSchema: true, lastRowid: -1 }, 0);
    const unused = this.#isUsed.indexOf(0) + 1;
    if (unused > 0) throw new FormatError(`page ${unused} is never used`);
  }

  #claimReservedPages(): void {
    const lockPage = lockOffset / this.#pageBytes + 1;
    if (lockPage <= this.#isUsed.length) this.#claim(lockPage);
    const hasPointerMaps = this.#header.readUInt32BE(52) !== 0;
    const step = Math.floor(this.#usableBytes / 5) + 1;
    for (let page = 2; hasPointerMaps && page <= this.#isUsed.length; page += step)
      this.#claim(page === lockPage ? page + 1 : page);
  }

  async #walkFreeList(): Promise<void> {
    for (let next = this.#header.readUInt32BE(32); next !== 0; ) {
      const trunk = await this.#read(next);
      next = trunk.uint(4);
      for (let leaves = trunk.uint(4); leaves > 0; leaves--) this.#claim(trunk.uint(4));
    }
  }

  async #walkTree(number: number, tree: Tree, depth: number): Promise<void> {
    const page = (await this.#read(number)).from(number === 1 ? headerBytes : 0);
    const { isLeaf, isTable } = pageTypes.get(page.uint(1)) ?? page.fail("has an invalid type");
    if (depth > maxDepth) page.fail("is too deep in its tree");
    let contentBytes = sumFreeBlocks(page, page.uint(2));
    const [cells, contentOffset] = [page.uint(2), page.uint(2) || 65_536];
    contentBytes += page.uint(1);
    const lastChild = isLeaf ? undefined : page.uint(4);
    for (let count = 0; count < cells; count++) {
      const offset = page.uint(2);
      if (offset < contentOffset) page.fail("has a cell outside its content");
      const cell = page.from(offset);
      if (!isLeaf) await this.#walkTree(cell.uint(4), tree, depth + 1);
      const recordBytes = isLeaf || !isTable ? cell.varint() : undefined;
      if (isTable) checkRowid(cell, tree, isLeaf);
      if (recordBytes !== undefined) await this.#checkRecord(cell, recordBytes, isTable, tree);
      contentBytes += Math.max(4, cell.offset - offset);
      if (contentBytes > this.#usableBytes) break;
    }
    if (contentOffset + contentBytes !== this.#usableBytes)
      page.fail("has cells of the wrong size");
    if (lastChild !== undefined) await this.#walkTree(lastChild, tree, depth + 1);
  }

  /** Moves `cell` to its end. For a row of the schema, it also walks the tree that the row defines. */
  async #checkRecord(cell: Cursor, bytes: number, isTable: boolean, tree: Tree): Promise<void> {
    const start = cell.take(localBytesOf(bytes, this.#usableBytes, isTable));
    const parts = [start];
    let next = start.length < bytes ? cell.uint(4) : 0;
    for (let read = start.length; read < bytes; ) {
      const overflow = await this.#read(next);
      next = overflow.uint(4);
      const part = overflow.take(Math.min(bytes - read, this.#usableBytes - 4));
      if (tree.isSchema && read < maxSchemaRowBytes) parts.push(part);
      read += part.length;
    }
    if (next !== 0) cell.fail("has a record with too many overflow pages");
    const record = new Cursor(tree.isSchema ? Buffer.concat(parts) : start, cell.page);
    const sizes = readFieldSizes(record, bytes);
    if (!tree.isSchema) return;
    const root = readRootPage(record, sizes ?? []);
    if (root !== 0) await this.#walkTree(root, { isSchema: false, lastRowid: -1 }, 0);
  }

  async #read(page: number): Promise<Cursor> {
    this.#claim(page);
    const bytes = Buffer.alloc(this.#usableBytes);
    await this.#file.read(bytes, 0, bytes.length, (page - 1) * this.#pageBytes);
    return new Cursor(bytes, page);
  }

  #claim(page: number): void {
    const isUsed = this.#isUsed[page - 1];
    if (isUsed === undefined) throw new FormatError(`page ${page} is needed but does not exist`);
    if (isUsed) throw new FormatError(`page ${page} is used twice`);
    this.#isUsed[page - 1] = 1;
  }
}

function sumFreeBlocks(page: Cursor, firstOffset: number): number {
  let bytes = 0;
  for (let offset = firstOffset; offset !== 0; ) {
    const block = page.from(offset);
    const next = block.uint(2);
    if (next !== 0 && next <= offset) page.fail("has free blocks out of order");
    bytes += block.uint(2);
    offset = next;
  }
  return bytes;
}

function checkRowid(cell: Cursor, tree: Tree, isLeaf: boolean): void {
  const rowid = cell.varint();
  // A negative rowid reads as a huge one, and neither is exact.
  if (!Number.isSafeInteger(rowid)) return;
  if (rowid < tree.lastRowid + (isLeaf ? 1 : 0)) cell.fail("has rows out of order");
  tree.lastRowid = rowid;
}

/** Returns how much of a record is in its cell. The rest is in overflow pages. */
function localBytesOf(recordBytes: number, usableBytes: number, isTable: boolean): number {
  const share = (fraction: number) => Math.floor(((usableBytes - 12) * fraction) / 255) - 23;
  const [min, max] = [share(32), isTable ? usableBytes - 35 : share(64)];
  if (recordBytes <= max) return recordBytes;
  const preferred = min + ((recordBytes - min) % (usableBytes - 4));
  return preferred <= max ? preferred : min;
}

/** Returns undefined if the record's header continues in an overflow page. */
function readFieldSizes(record: Cursor, recordBytes: number): number[] | undefined {
  const end = record.varint();
  if (end > record.bytes.length && end <= recordBytes) return undefined;
  const sizes: number[] = [];
  while (record.offset < end) {
    const type = record.varint();
    sizes.push(fixedFieldBytes[type] ?? Math.floor((type - 12) / 2));
  }
  if (sizes.reduce((sum, size) => sum + size, end) !== recordBytes)
    record.fail("has a record of the wrong size");
  return sizes;
}

/** Returns 0 for a view, a trigger or a virtual table. */
function readRootPage(row: Cursor, sizes: readonly number[]): number {
  const [typeBytes = 0, nameBytes = 0, tableBytes = 0, rootBytes = 0] = sizes;
  // Dropping the zeros makes the keywords readable in all three encodings.
  const keywords = (bytes: Buffer) => bytes.toString("latin1").replaceAll("\0", "").toUpperCase();
  const type = keywords(row.take(typeBytes));
  row.take(nameBytes + tableBytes);
  const root = row.uint(rootBytes);
  const statement = row.bytes.subarray(row.offset);
  // The index of a constraint has no statement, and no statement has a null character.
  const text = statement.length === 0 ? "CREATE INDEX" : keywords(statement);
  if (!text.startsWith("CREATE") || !text.includes(type) || statement.includes("\0\0\0"))
    row.fail("has an invalid schema entry");
  return root;
}

/** Reads big-endian numbers from a page or a record, and throws a FormatError at its end. */
class Cursor {
  readonly bytes: Buffer;
  readonly page: number;
  offset: number;

  constructor(bytes: Buffer, page: number, offset = 0) {
    this.bytes = bytes;
    this.page = page;
    this.offset = offset;
  }

  from(offset: number): Cursor {
    return new Cursor(this.bytes, this.page, offset);
  }

  take(length: number): Buffer {
    this.offset += length;
    if (this.offset > this.bytes.length) this.fail("has data beyond its end");
    return this.bytes.subarray(this.offset - length, this.offset);
  }

  uint(length: number): number {
    let value = 0;
    for (let count = 0; count < length; count++)
      value = value * 256 + (this.bytes[this.offset++] ?? this.fail("has data beyond its end"));
    return value;
  }

  varint(): number {
    let value = 0;
    for (let count = 0; count < 8; count++) {
      const byte = this.uint(1);
      value = value * 128 + (byte & 127);
      if (byte < 128) return value;
    }
    return value * 256 + this.uint(1);
  }

  fail(problem: string): never {
    throw new FormatError(`page ${this.page} ${problem}`);
  }
}
