// The tombstones of large transactions, kept outside the V8 heap until they are flushed.
//
// A Change object with its key and its index entries takes several hundred bytes of heap, and one log entry can delete
// every key in the database. A large transaction therefore stores its deletes in blocks of prefix-compressed keys: about
// a dozen bytes per key, plus the part of the key that differs from the previous one. The heap holds one small object per
// block. Readers decode a block when they need it, and the flush decodes one block at a time.
//
// Invariants:
// - The tombstones of a block have ascending keys, one main revision and consecutive sub-revisions.
// - The blocks of a layer are sorted by key and do not overlap, so a lookup is one binary search per layer. A range delete
//   or a lease revocation produces ascending keys and therefore adds at most one layer.
// - A block always decodes to the same chunks of history, so the Location of a tombstone is final when it is added.

import { sharedBytes, writeLatin1 } from "../../../base/bytes.ts";
import { partitionPoint } from "../../../base/collections/sorted-keys.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import { keyValueSize, writeKeyValueStart } from "../../../wire/key-value.ts";
import {
  type Chunk,
  maxChangeHeaderBytes,
  maxChunkBytes,
  writeChangeHeader,
} from "../tables/history-chunk.ts";
import { isBelow } from "../tables/key-span.ts";
import { compareRevisions, type Location, RowArena, RowReader } from "../tables/row-codec.ts";
import type { KeyVersion } from "../tables/versions-table.ts";

/** One decoded tombstone. It has the members of a Change that readers and the flush use for a delete. */
export class PackedDelete implements KeyVersion {
  readonly isTombstone = true;
  readonly keyText: string;
  readonly main: number;
  readonly sub: number;
  readonly chunkSub: number;
  readonly #replaced: Location;

  constructor(keyText: string, main: number, sub: number, chunkSub: number, replaced: Location) {
    this.keyText = keyText;
    this.main = main;
    this.sub = sub;
    this.chunkSub = chunkSub;
    this.#replaced = replaced;
  }

  get chunkMain(): number {
    return this.main;
  }

  /** Returns the location of the version that was deleted. */
  replaced(): Location {
    return this.#replaced;
  }
}

/** Upper bound of the six varints of an entry. */
const maxEntryHeadBytes = 48;
/** Estimated heap size of a block and its Buffer. */
const blockOverheadBytes = 200;

/**
 * The encoding is the length and the bytes of the last key, followed by one entry per tombstone: the number of bytes
 * shared with the previous key (for the first entry, with the last key), the length and the bytes of the rest of the key,
 * and the location of the deleted version.
 */
export class DeleteBlock {
  readonly main: number;
  /** The sub-revision of the first tombstone. */
  readonly sub: number;
  readonly count: number;
  readonly #bytes: Buffer;

  constructor(main: number, sub: number, count: number, bytes: Buffer) {
    this.main = main;
    this.sub = sub;
    this.count = count;
    this.#bytes = bytes;
  }

  get lastKey(): string {
    const reader = new RowReader(this.#bytes);
    return reader.text(reader.number());
  }

  get firstKey(): string {
    const reader = new RowReader(this.#bytes);
    return reader.text(reader.number()).slice(0, reader.number()) + reader.text(reader.number());
  }

  decode(): PackedDelete[] {
    const { main } = this;
    const source = this.#bytes;
    const reader = new RowReader(source);
    // No key is longer than all key bytes of the block together.
    const key = Buffer.allocUnsafe(source.length);
    const head = Buffer.allocUnsafe(maxChangeHeaderBytes);
    const readKey = (shared: number): number => {
      const length = shared + reader.number();
      for (let at = shared; at < length; at++) key[at] = source[reader.at++] as number;
      return length;
    };
    readKey(0);
    const deletes: PackedDelete[] = [];
    let [chunkSub, chunkBytes] = [this.sub, 0];
    for (let sub = this.sub; sub < this.sub + this.count; sub++) {
      const keyText = key.latin1Slice(0, readKey(reader.number()));
      const replaced = readLocation(reader, main);
      const size = tombstoneSize(keyText);
      const bytes = writeChangeHeader(head, 0, main, main, sub, true, replaced, size) + size;
      if (chunkBytes + bytes > maxChunkBytes) [chunkSub, chunkBytes] = [sub, 0];
      chunkBytes += bytes;
      deletes.push(new PackedDelete(keyText, main, sub, chunkSub, replaced));
    }
    return deletes;
  }

  /** Returns the tombstones as history chunks, in revision order. */
  chunks(): Chunk[] {
    const { main } = this;
    const deletes = this.decode();
    let maxBytes = 0;
    for (const { keyText } of deletes) maxBytes += maxChangeHeaderBytes + tombstoneSize(keyText);
    const slab = Buffer.allocUnsafe(maxBytes);
    const chunks: Chunk[] = [];
    let [start, end] = [0, 0];
    for (const [i, one] of deletes.entries()) {
      const { keyText, sub, chunkSub } = one;
      const size = tombstoneSize(keyText);
      end = writeChangeHeader(slab, end, main, main, sub, true, one.replaced(), size);
      end = writeKeyValueStart(slab, end, keyText, 0, 0, 0, 0);
      if (deletes[i + 1]?.chunkSub === chunkSub) continue;
      chunks.push({ main, sub: chunkSub, slab, start, end, changes: sub + 1 - chunkSub });
      start = end;
    }
    return chunks;
  }
}

/** Blocks in key order that do not overlap. */
export class DeleteLayer {
  readonly #blocks: DeleteBlock[] = [];
  /** The block that was decoded last. Consecutive lookups usually hit the same block. */
  #cached: { readonly block: DeleteBlock; readonly deletes: PackedDelete[] } | undefined;

  /** Returns false and adds nothing if the block overlaps a block of this layer. */
  add(block: DeleteBlock): boolean {
    const at = this.#findBlock(block.firstKey);
    const next = this.#blocks[at];
    if (next && next.firstKey <= block.lastKey) return false;
    this.#blocks.splice(at, 0, block);
    return true;
  }

  get(key: string): PackedDelete | undefined {
    const block = this.#blocks[this.#findBlock(key)];
    if (!block || key < block.firstKey) return undefined;
    const deletes = this.#decode(block);
    const at = partitionPoint(deletes, (one) => one.keyText < key);
    return deletes[at]?.keyText === key ? deletes[at] : undefined;
  }

  /** Returns the first `limit` keys in [start, end), like `SortedKeys.slice`. */
  slice(start: string, end: string | undefined, limit: number): string[] {
    const keys: string[] = [];
    for (let at = this.#findBlock(start); keys.length < limit; at++) {
      const block = this.#blocks[at];
      if (!block || !isBelow(block.firstKey, end)) break;
      for (const { keyText } of this.#decode(block)) {
        if (keyText >= start && isBelow(keyText, end) && keys.length < limit) keys.push(keyText);
      }
    }
    return keys;
  }

  /**
   * Returns the last `limit` keys in [start, end) in descending order, like
   * `SortedKeys.sliceDescending`.
   */
  sliceDescending(start: string, end: string | undefined, limit: number): string[] {
    const keys: string[] = [];
    const below = partitionPoint(this.#blocks, (block) => isBelow(block.firstKey, end));
    for (let at = below - 1; keys.length < limit; at--) {
      const block = this.#blocks[at];
      if (!block || block.lastKey < start) break;
      for (const { keyText } of this.#decode(block).toReversed()) {
        if (keyText >= start && isBelow(keyText, end) && keys.length < limit) keys.push(keyText);
      }
    }
    return keys;
  }

  *[Symbol.iterator](): Iterator<PackedDelete> {
    for (const block of this.#blocks) yield* block.decode();
  }

  #decode(block: DeleteBlock): PackedDelete[] {
    if (this.#cached?.block !== block) this.#cached = { block, deletes: block.decode() };
    return this.#cached.deletes;
  }

  /** Returns the position of the first block whose last key is at or above `key`. */
  #findBlock(key: string): number {
    return partitionPoint(this.#blocks, (block) => block.lastKey < key);
  }
}

export class PackedDeletes {
  /** All blocks, in revision order. */
  readonly blocks: DeleteBlock[] = [];
  readonly layers: DeleteLayer[] = [];
  count = 0;
  readonly #arena = new RowArena();

  /** Adds one block of at least one key. The keys must be ascending. Returns the memory that the block takes. */
  add(keys: readonly string[], main: number, sub: number, replaced: readonly Location[]): number {
    const bytes = encodeBlock(this.#arena, keys, main, replaced);
    this.addBlock(new DeleteBlock(main, sub, keys.length, bytes));
    return bytes.length + blockOverheadBytes;
  }

  addBlock(block: DeleteBlock): void {
    this.blocks.push(block);
    this.count += block.count;
    if (!this.layers.some((layer) => layer.add(block))) {
      const layer = new DeleteLayer();
      layer.add(block);
      this.layers.push(layer);
    }
  }

  /** Returns the newest tombstone of `key` at or before revision `main`. */
  at(key: string, main: number): PackedDelete | undefined {
    let newest: PackedDelete | undefined;
    for (const layer of this.layers) {
      const one = layer.get(key);
      if (!one || one.main > main) continue;
      if (!newest || compareRevisions(one.main, one.sub, newest.main, newest.sub) > 0) newest = one;
    }
    return newest;
  }

  /**
   * Returns the position in `blocks` of the first block that has a tombstone at or after this
   * revision.
   */
  indexOf(main: number, sub: number): number {
    return partitionPoint(
      this.blocks,
      (block) => compareRevisions(block.main, block.sub + block.count, main, sub) <= 0,
    );
  }
}

function encodeBlock(
  arena: RowArena,
  keys: readonly string[],
  main: number,
  replaced: readonly Location[],
): Buffer {
  const lastKey = keys.at(-1) as string;
  let [maxBytes, longest] = [maxEntryHeadBytes + lastKey.length, 0];
  for (const { length } of keys) {
    maxBytes += maxEntryHeadBytes + length;
    longest = Math.max(longest, length);
  }
  // The worst case is far above the usual size, so the block is built here and then copied to the arena.
  const scratch = Buffer.allocUnsafe(maxBytes);
  let [previous, current] = [Buffer.allocUnsafe(longest), Buffer.allocUnsafe(longest)];
  let previousLength = writeLatin1(previous, 0, lastKey);
  let at = writeLatin1(scratch, writeVarint(scratch, 0, lastKey.length), lastKey);
  for (const [i, key] of keys.entries()) {
    const length = writeLatin1(current, 0, key);
    const shared = sharedBytes(previous, 0, current, 0, Math.min(previousLength, length));
    at = writeVarint(scratch, writeVarint(scratch, at, shared), length - shared);
    for (let from = shared; from < length; from++) scratch[at++] = current[from] as number;
    at = writeLocation(scratch, at, main, replaced[i] as Location);
    [previous, current, previousLength] = [current, previous, length];
  }
  const target = arena.reserve(at);
  return arena.take(arena.offset + scratch.copy(target, arena.offset, 0, at));
}

function writeLocation(target: Buffer, at: number, byMain: number, location: Location): number {
  at = writeVarint(target, at, byMain - location.main);
  at = writeVarint(target, at, location.sub);
  at = writeVarint(target, at, location.main - location.chunkMain);
  return writeVarint(target, at, location.chunkSub);
}

function readLocation(reader: RowReader, byMain: number): Location {
  const main = byMain - reader.number();
  const sub = reader.number();
  return { main, sub, chunkMain: main - reader.number(), chunkSub: reader.number() };
}

function tombstoneSize(key: string): number {
  return keyValueSize(key.length, 0, 0, 0, 0, 0n);
}
