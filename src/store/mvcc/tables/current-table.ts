// The table of live keys, as of the last flush: key -> revisions, version, lease and where the value lies.
// The values are not in it: rows of some ten bytes make inserts in random order cheap and let counts and
// keys-only reads pass over many keys quickly.
//
// A row: flags, main, main - chunk's main, main - create, version, sub and chunk's sub, lease; the flags say which are left out.
// A folded row: suffix length, suffix, length of the row as above, that row; repeated, by suffix.

import { emptyBytes, latin1Bytes, writeLatin1 } from "../../../base/bytes.ts";
import { writeVarint, writeVarintBig } from "../../../base/encoding/varint.ts";
import { type Backend, type ScanRange, scanRows } from "../../storage/backend.ts";
import type { KeySpan } from "../key-span.ts";
import {
  afterRow,
  foldedKeyBytes,
  isFolded,
  maxPageBytes,
  rowBound,
  rowNameOf,
} from "./folded-keys.ts";
import { type KeyMeta, type RowArena, RowReader } from "./row-codec.ts";

const maxMetaBytes = 80;
const hasSubs = 1;
const hasLease = 2;
/** Its chunk begins in its own main revision. */
const isChunkNear = 4;
const isJustCreated = 8;
/** A small version stands in the flags' upper bits. */
const versionShift = 4;
const maxSmallVersion = 7;

/** Keys in order with what is known of each; `next` is where the following page starts, if there is one. */
export interface KeyPage {
  readonly keys: string[];
  readonly metas: KeyMeta[];
  readonly next: string | undefined;
}

export class CurrentTable {
  /** The names of the folded rows that took more than `maxFoldedBytes` of memory when they were last read. */
  readonly fullRows = new Set<string>();
  readonly #maxFoldedBytes: number;
  readonly #backend: Backend;
  readonly #reader = new RowReader(Buffer.alloc(0));
  /** One for each length, below that of folded keys. */
  readonly #keyBuffers: Buffer[] = [];

  constructor(backend: Backend, maxFoldedBytes = Number.POSITIVE_INFINITY) {
    this.#maxFoldedBytes = maxFoldedBytes;
    this.#backend = backend;
  }

  get(key: string): KeyMeta | undefined {
    if (key.length === 0) return undefined;
    if (key.length >= foldedKeyBytes) return this.folded(rowNameOf(key)).get(key);
    const row = this.#backend.view("current", this.#keyBytes(key));
    return row && this.#read(row, 0);
  }

  /** Up to about `limit` keys from `start` to below `end`. */
  page(start: string, end: string | undefined, limit: number): KeyPage {
    const keys: string[] = [];
    const metas: KeyMeta[] = [];
    let rows = 0;
    let lastName = "";
    let foldedBytes = 0;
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
      for (const [key, meta] of this.#readFolded(lastName, source.subarray(valueStart, valueEnd))) {
        if (key < start || (end !== undefined && key >= end)) continue;
        keys.push(key);
        metas.push(meta);
      }
      if (Number.isFinite(limit)) foldedBytes += valueEnd - valueStart;
      return foldedBytes < maxPageBytes;
    });
    const isComplete = rows < limit && foldedBytes < maxPageBytes;
    return { keys, metas, next: isComplete ? undefined : afterRow(lastName) };
  }

  /** Where the last `limit` rows of `span` begin; undefined when there are fewer. */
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

  /** The key's bytes, in a buffer that is used again for the next key of this length. */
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

  /** All keys of a folded row. */
  folded(rowName: string): Map<string, KeyMeta> {
    const row = this.#backend.get("current", latin1Bytes(rowName));
    return this.#readFolded(rowName, row ?? emptyBytes);
  }

  #readFolded(rowName: string, row: Buffer): Map<string, KeyMeta> {
    const found = new Map<string, KeyMeta>();
    const reader = this.#reader;
    reader.source = row;
    let at = 0;
    while (at < row.length) {
      reader.at = at;
      const key = rowName + reader.text(reader.number());
      const length = reader.number();
      at = reader.at + length;
      found.set(key, this.#read(row, reader.at));
    }
    const heapBytes = row.length + found.size * foldedKeyBytes;
    if (heapBytes > this.#maxFoldedBytes) this.fullRows.add(rowName);
    else this.fullRows.delete(rowName);
    return found;
  }

  #read(row: Buffer, at: number): KeyMeta {
    const reader = this.#reader;
    reader.source = row;
    reader.at = at;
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

/** A folded row; `keys` must be sorted and share the row's name as prefix. */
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

function writeMeta(target: Uint8Array, at: number, meta: KeyMeta): number {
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
