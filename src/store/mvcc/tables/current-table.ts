// The `current` table, which maps each key that was live at the last flush to its revisions,
// version, lease and the location of its value. It holds no values. Rows of about ten bytes make
// random inserts cheap, and let counts and keys-only reads scan many keys quickly.
//
// A row holds: flags, main revision, main - chunk's main, main - create revision, version,
// sub-revision, chunk's sub-revision, lease. The flags say which fields are omitted.
//
// A folded row (see folded-row.ts) holds one such row for each of its keys.

import { emptyBytes, latin1Bytes, writeLatin1 } from "../../../base/bytes.ts";
import { writeVarint, writeVarintBig } from "../../../base/encoding/varint.ts";
import { locate, type ReadableTables, type ScanRange, scanRows } from "../../storage/backend.ts";
import {
  afterRow,
  foldedKeyBytes,
  isFolded,
  maxPageBytes,
  rowBound,
  rowNameOf,
} from "./folded-keys.ts";
import { FoldedRow } from "./folded-row.ts";
import { isBelow, type KeySpan } from "./key-span.ts";
import { type KeyMeta, type RowArena, RowReader } from "./row-codec.ts";

export const maxMetaBytes = 80;
const hasSubs = 1;
const hasLease = 2;
/** Flag: the change's chunk starts in the same main revision as the change. */
const isChunkNear = 4;
const isJustCreated = 8;
/** A version up to `maxSmallVersion` is stored in the upper bits of the flags. */
const versionShift = 4;
const maxSmallVersion = 7;
/** A smaller folded row fits in the block cache and is quick to index. */
const minCachedRowBytes = 2048;

/**
 * Keys in ascending order, with their metadata. `next` is the start of the following page, or
 * undefined if there is none.
 */
export interface KeyPage {
  readonly keys: string[];
  readonly metas: KeyMeta[];
  readonly next: string | undefined;
}

export class CurrentTable {
  /** The names of the folded rows that took more than `maxFoldedBytes` of memory when they were last read. */
  readonly fullRows = new Set<string>();
  readonly #maxFoldedBytes: number;
  readonly #backend: ReadableTables;
  readonly #reader = new RowReader(Buffer.alloc(0));
  /** Reusable key buffers, indexed by length. Only keys too short to be folded use them. */
  readonly #keyBuffers: Buffer[] = [];
  /** Large folded rows by name. They take at most `#maxCachedBytes`, unless there is only one. */
  readonly #cachedRows = new Map<string, FoldedRow>();
  #cachedBytes = 0;
  readonly #maxCachedBytes: number;

  /** If `maxCachedBytes` is not 0, the owner must call `invalidate` whenever the table changes. */
  constructor(
    backend: ReadableTables,
    maxFoldedBytes = Number.POSITIVE_INFINITY,
    maxCachedBytes = 0,
  ) {
    this.#maxCachedBytes = maxCachedBytes;
    this.#maxFoldedBytes = maxFoldedBytes;
    this.#backend = backend;
  }

  invalidate(): void {
    this.#cachedRows.clear();
    this.#cachedBytes = 0;
  }

  get(key: string): KeyMeta | undefined {
    if (key.length === 0) return undefined;
    if (key.length >= foldedKeyBytes) return this.#getFolded(key);
    const row = locate(this.#backend, "current", this.#keyBytes(key), false);
    return row && this.#read(row.bytes, row.valueStart);
  }

  /** Returns the first keys in [start, end), reading at most `limit` rows. */
  page(start: string, end: string | undefined, limit: number): KeyPage {
    const keys: string[] = [];
    const metas: KeyMeta[] = [];
    let rows = 0;
    let lastName = "";
    let foldedBytes = 0;
    let next: string | undefined;
    scanRows(this.#backend, "current", rowsOf({ start, end }, limit), (row) => {
      const { source, valueStart, valueEnd } = row;
      rows++;
      lastName = row.key.latin1Slice(0, row.keyLength);
      if (row.isTombstone) return true;
      if (!isFolded(lastName)) {
        keys.push(lastName);
        metas.push(this.#read(source, valueStart));
        return true;
      }
      const folded = this.#measure(new FoldedRow(lastName, source.subarray(valueStart, valueEnd)));
      for (let index = folded.lowerBound(start); index < folded.count; index++) {
        const key = folded.keyAt(index);
        if (!isBelow(key, end)) break;
        if (keys.length >= limit || foldedBytes >= maxPageBytes) {
          next = key;
          return false;
        }
        keys.push(key);
        metas.push(this.#read(folded.bytes, folded.metaStartOf(index)));
        if (Number.isFinite(limit)) foldedBytes += key.length;
      }
      return true;
    });
    return { keys, metas, next: next ?? (rows < limit ? undefined : afterRow(lastName)) };
  }

  /**
   * Returns the name of the first of the last `limit` rows in `span`, or undefined if the whole
   * span fits in one page.
   */
  startOfLast(span: KeySpan, limit: number): string | undefined {
    let rows = 0;
    let start: string | undefined;
    let bytes = 0;
    scanRows(
      this.#backend,
      "current",
      { ...rowsOf(span, limit), reverse: true },
      ({ key, keyLength, valueStart, valueEnd }) => {
        bytes += valueEnd - valueStart;
        if (++rows === limit || bytes >= maxPageBytes) start = key.latin1Slice(0, keyLength);
        return start === undefined;
      },
    );
    return start;
  }

  /** Returns the key's bytes in a buffer that is reused for the next key of the same length. */
  #keyBytes(key: string): Buffer {
    const { length } = key;
    let bytes = this.#keyBuffers[length];
    if (!bytes) {
      bytes = Buffer.alloc(length);
      this.#keyBuffers[length] = bytes;
    }
    writeLatin1(bytes, 0, key);
    return bytes;
  }

  /** Returns all keys in a folded row, with their metadata. */
  folded(rowName: string): Map<string, KeyMeta> {
    const row = this.#foldedRow(rowName);
    const found = new Map<string, KeyMeta>();
    for (let index = 0; index < row.count; index++)
      found.set(row.keyAt(index), this.#read(row.bytes, row.metaStartOf(index)));
    return found;
  }

  #getFolded(key: string): KeyMeta | undefined {
    const row = this.#foldedRow(rowNameOf(key));
    const index = row.lowerBound(key);
    if (index === row.count || row.keyAt(index) !== key) return undefined;
    return this.#read(row.bytes, row.metaStartOf(index));
  }

  #foldedRow(name: string): FoldedRow {
    const cached = this.#cachedRows.get(name);
    if (cached) return cached;
    const bytes = this.#backend.get("current", latin1Bytes(name)) ?? emptyBytes;
    const row = this.#measure(new FoldedRow(name, bytes));
    if (this.#maxCachedBytes === 0 || bytes.length < minCachedRowBytes) return row;
    if (this.#cachedBytes + bytes.length > this.#maxCachedBytes) this.invalidate();
    this.#cachedRows.set(name, row);
    this.#cachedBytes += bytes.length;
    return row;
  }

  #measure(row: FoldedRow): FoldedRow {
    const heapBytes = row.bytes.length + row.count * foldedKeyBytes;
    if (heapBytes > this.#maxFoldedBytes) this.fullRows.add(row.name);
    else this.fullRows.delete(row.name);
    return row;
  }

  #read(row: Buffer, at: number): KeyMeta {
    const reader = this.#reader;
    reader.source = row;
    reader.at = at;
    return readMeta(reader);
  }
}

/** Decodes the metadata of one key at the reader's position. */
export function readMeta(reader: RowReader): KeyMeta {
  const flags = reader.number();
  const main = reader.number();
  const chunkMain = flags & isChunkNear ? main : main - reader.number();
  const create = flags & isJustCreated ? main : main - reader.number();
  const version = flags >> versionShift || reader.number();
  let sub = 0;
  let chunkSub = 0;
  if (flags & hasSubs) {
    sub = reader.number();
    chunkSub = reader.number();
  }
  const lease = flags & hasLease ? reader.big() : 0n;
  return { main, sub, chunkMain, chunkSub, create, version, lease };
}

function rowsOf({ start, end }: KeySpan, limit: number): ScanRange {
  const first = latin1Bytes(rowNameOf(start));
  if (end === undefined) return { start: first, limit };
  return { start: first, end: latin1Bytes(rowBound(end)), limit };
}

export function encodeMeta(arena: RowArena, meta: KeyMeta): Buffer {
  const block = arena.reserve(maxMetaBytes);
  return arena.take(writeMeta(block, arena.offset, meta));
}

/** Encodes a folded row. `keys` must be sorted, and each must start with the row's name. */
export function encodeFolded(
  arena: RowArena,
  keys: readonly (readonly [string, KeyMeta])[],
): Buffer {
  let bytes = 0;
  for (const [key] of keys) bytes += key.length - foldedKeyBytes + 2 * 10 + maxMetaBytes;
  const block = arena.reserve(bytes);
  const scratch = Buffer.allocUnsafe(maxMetaBytes);
  let at = arena.offset;
  for (const [key, meta] of keys) {
    const suffix = key.slice(foldedKeyBytes);
    at = writeVarint(block, at, suffix.length);
    at += block.latin1Write(suffix, at, suffix.length);
    const length = writeMeta(scratch, 0, meta);
    at = writeVarint(block, at, length);
    at += scratch.copy(block, at, 0, length);
  }
  return arena.take(at);
}

/** Writes the row of one key, which takes at most `maxMetaBytes`, and returns the next offset. */
export function writeMeta(target: Uint8Array, at: number, meta: KeyMeta): number {
  const withSubs = meta.sub !== 0 || meta.chunkSub !== 0;
  const withLease = meta.lease !== 0n;
  const { main, chunkMain, create, version } = meta;
  const smallVersion = version <= maxSmallVersion ? version : 0;
  target[at++] =
    (withSubs ? hasSubs : 0) |
    (withLease ? hasLease : 0) |
    (chunkMain === main ? isChunkNear : 0) |
    (create === main ? isJustCreated : 0) |
    (smallVersion << versionShift);
  at = writeVarint(target, at, main);
  if (chunkMain !== main) at = writeVarint(target, at, main - chunkMain);
  if (create !== main) at = writeVarint(target, at, main - create);
  if (smallVersion === 0) at = writeVarint(target, at, version);
  if (withSubs) {
    at = writeVarint(target, at, meta.sub);
    at = writeVarint(target, at, meta.chunkSub);
  }
  return withLease ? writeVarintBig(target, at, meta.lease) : at;
}
