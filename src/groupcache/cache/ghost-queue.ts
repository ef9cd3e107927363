// The ghost queue of S3-FIFO. It remembers an evicted key until other evictions add up to the
// cache's capacity.
//
// Keys are stored as hashes in a direct-mapped table, so its memory is small and fixed. With very
// many small entries, newer keys overwrite some older ones early.

/** The table has one 8-byte slot for this many bytes of cache capacity. */
const bytesPerSlot = 1_024;

export class GhostQueue {
  readonly #cacheKib: number;
  readonly #hashes: Uint32Array;
  /** For each slot, the running total of evicted KiB when its key was added, modulo 2^32. */
  readonly #evictedKibAtInsert: Uint32Array;
  #evictedBytes = 0;

  constructor(cacheBytes: number) {
    const slots = 2 ** Math.floor(Math.log2(Math.max(1, cacheBytes / bytesPerSlot)));
    this.#cacheKib = cacheBytes / 1_024;
    this.#hashes = new Uint32Array(slots);
    this.#evictedKibAtInsert = new Uint32Array(slots);
  }

  /** The size of the table itself. */
  get bytes(): number {
    return this.#hashes.byteLength + this.#evictedKibAtInsert.byteLength;
  }

  /** Remembers an evicted key. `bytes` is the size that its entry had in the cache. */
  add(hash: number, bytes: number): void {
    const slot = hash & (this.#hashes.length - 1);
    this.#evictedBytes += bytes;
    this.#hashes[slot] = hash;
    this.#evictedKibAtInsert[slot] = this.#evictedBytes / 1_024;
  }

  /** Reports whether a key was evicted recently, and forgets it. */
  take(hash: number): boolean {
    const slot = hash & (this.#hashes.length - 1);
    // Zero marks an empty slot. The rare key whose hash is zero is never remembered.
    if (hash === 0 || this.#hashes[slot] !== hash) return false;
    this.#hashes[slot] = 0;
    const sinceKib =
      (this.#evictedBytes / 1_024 - (this.#evictedKibAtInsert[slot] as number)) >>> 0;
    return sinceKib < this.#cacheKib;
  }
}
