// A cache of encoded KeyValues from the backend, for frequently read keys. Its size is bounded in
// bytes. It approximates LRU with two maps: when the young map is full, it replaces the old one,
// and a hit in the old map copies the entry to the young one.
//
// A key is admitted only on its second read, as with TinyLFU's doorkeeper. Otherwise, reads spread
// over a large store would evict the hot keys, and would pay for map updates and garbage collection
// without ever getting a hit.

import { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import { hashText } from "../../../base/text/hash-text.ts";
import type { Memtable } from "../memtable/memtable.ts";

/** Estimated heap size of an entry, excluding its key and value. */
const entryOverheadBytes = 160;
/**
 * If a flush changed more keys than this, the whole cache is cleared, because removing them one by
 * one would block the event loop.
 */
const maxInvalidatedKeys = 30_000;
/**
 * Size of the doorkeeper, a bitmap of recently read keys. It is cleared when one bit in sixteen is
 * set, or when the values of these keys would fill the young map.
 */
const seenBits = 1 << 19;
const maxSeenKeys = seenBits / 16;
const generationSlots = 1 << 16;

export class ReadCache {
  readonly #maxGenerationBytes: number;
  /** A value that stayed in Node's buffer pool, or in an old slab, would pin its dead neighbours. */
  readonly #memory = new SlabAllocator();
  #young = new Map<string, Uint8Array>();
  #old = new Map<string, Uint8Array>();
  #youngBytes = 0;
  readonly #seen = new Uint8Array(seenBits / 8);
  #seenKeys = 0;
  #seenBytes = 0;
  /**
   * The generation in which a key with each hash was last added, modulo 256. It answers most misses
   * with one CPU cache miss, where the two maps take several each.
   */
  readonly #addedIn = new Uint8Array(generationSlots);
  #generation = 2;

  constructor(maxBytes: number) {
    this.#maxGenerationBytes = maxBytes / 2;
  }

  get(key: string): Uint8Array | undefined {
    const addedIn = this.#addedIn[slotOf(key)] as number;
    if (((this.#generation - addedIn) & 255) > 1) return undefined;
    const value = this.#young.get(key);
    if (value) return value;
    const old = this.#old.get(key);
    if (old) this.#put(key, old);
    return old;
  }

  /** Offers a value after a miss. A copy of it is cached if the key was offered recently. */
  offer(key: string, value: Uint8Array): void {
    const bytes = bytesOf(key, value);
    if (bytes > this.#maxGenerationBytes / 4) return;
    const bit = hashText(key) & (seenBits - 1);
    const byte = this.#seen[bit >> 3] as number;
    if (byte & (1 << (bit & 7))) {
      this.#put(key, value);
      return;
    }
    this.#seen[bit >> 3] = byte | (1 << (bit & 7));
    this.#seenBytes += bytes;
    if (++this.#seenKeys <= maxSeenKeys && this.#seenBytes <= this.#maxGenerationBytes) return;
    this.#seen.fill(0);
    this.#seenKeys = this.#seenBytes = 0;
  }

  #put(key: string, value: Uint8Array): void {
    const bytes = bytesOf(key, value);
    if (this.#youngBytes + bytes > this.#maxGenerationBytes) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
      this.#generation++;
    }
    const copy = this.#memory.allocate(value.length);
    copy.set(value);
    this.#young.set(key, copy);
    this.#addedIn[slotOf(key)] = this.#generation;
    this.#youngBytes += bytes;
  }

  /** Invalidates the keys that a flushed memtable changed. */
  invalidate({ newest: changed, packed }: Pick<Memtable, "newest" | "packed">): void {
    if (packed || changed.size > maxInvalidatedKeys) {
      this.#young.clear();
      this.#old.clear();
      this.#youngBytes = 0;
    }
    if (this.#young.size === 0 && this.#old.size === 0) return;
    for (const key of changed.keys()) {
      this.#young.delete(key);
      this.#old.delete(key);
    }
  }
}

function bytesOf(key: string, value: Uint8Array): number {
  return key.length + value.length + entryOverheadBytes;
}

function slotOf(key: string): number {
  return hashText(key) & (generationSlots - 1);
}
