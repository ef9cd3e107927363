// Values read from the backend, kept as bytes for keys that are read again and again. Bounded in bytes. Two
// generations: what was used since the young one began survives when the old one is given up. A key gets in
// when it is read a second time (TinyLFU's doorkeeper): else reads all over a large store would drive out the hot keys,
// and pay for the Maps and the collector without ever a hit.

import { hashText } from "../../base/text/hash-text.ts";
import type { Generation } from "./memtable/memtable.ts";

/** What an entry takes beside its bytes, about. */
const entryOverheadBytes = 160;
/** Looking more up would keep everyone waiting: all is forgotten instead. */
const maxDroppedKeys = 30_000;
/** A bit for each key that was read lately. All are cleared when one in sixteen is set: about as many as the cache holds. */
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

  /** After `get` has not found `key`. */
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

  /** Forgets keys that have changed. */
  drop({ newest: changed, packed }: Pick<Generation, "newest" | "packed">): void {
    if (packed || changed.size > maxDroppedKeys) {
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
