// A cache of encoded KeyValues from the backend, for frequently read keys. Its size is bounded in
// bytes. It approximates LRU with two maps: when the young map is full, it replaces the old one,
// and a hit in the old map copies the entry to the young one.
//
// A key is admitted only on its second read, as with TinyLFU's doorkeeper. Otherwise, reads spread
// over a large store would evict the hot keys, and would pay for map updates and garbage collection
// without ever getting a hit.

import { hashText } from "../../base/text/hash-text.ts";
import type { Memtable } from "./memtable/memtable.ts";

/** Estimated heap size of an entry, excluding its key and value. */
const entryOverheadBytes = 160;
/**
 * If a flush changed more keys than this, the whole cache is cleared, because removing them one by
 * one would block the event loop.
 */
const maxInvalidatedKeys = 30_000;
/**
 * Size of the doorkeeper, a bitmap of recently read keys. It is cleared when one bit in sixteen is
 * set, which is about as many keys as the cache holds.
 */
const seenBits = 1 << 19;
const maxSeenKeys = seenBits / 16;

export class ReadCache {
  readonly #maxGenerationBytes: number;
  #young = new Map<string, Uint8Array>();
  #old = new Map<string, Uint8Array>();
  #youngBytes = 0;
  readonly #seen = new Uint8Array(seenBits / 8);
  #seenKeys = 0;

  constructor(maxBytes: number) {
    this.#maxGenerationBytes = maxBytes / 2;
  }

  get(key: string): Uint8Array | undefined {
    const value = this.#young.get(key);
    if (value) return value;
    const old = this.#old.get(key);
    if (old) this.#put(key, old);
    return old;
  }

  /** Offers a value after a miss. It is cached only if the key was offered recently. */
  offer(key: string, value: Uint8Array): void {
    const bit = hashText(key) & (seenBits - 1);
    const byte = this.#seen[bit >> 3] as number;
    if (byte & (1 << (bit & 7))) this.#put(key, value);
    else if (++this.#seenKeys <= maxSeenKeys) this.#seen[bit >> 3] = byte | (1 << (bit & 7));
    else {
      this.#seen.fill(0);
      this.#seenKeys = 0;
    }
  }

  #put(key: string, value: Uint8Array): void {
    const bytes = key.length + value.length + entryOverheadBytes;
    if (bytes > this.#maxGenerationBytes / 4) return;
    if (this.#youngBytes + bytes > this.#maxGenerationBytes) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(key, value);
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
