// Allocates many small buffers of similar lifetime from shared slabs. A slab is freed when its last
// buffer is garbage-collected. Node's own pool uses 8 KiB slabs, which cost as much to allocate as
// to fill.

const slabBytes = 64 * 1024;

export class SlabAllocator {
  #slab = new ArrayBuffer(0);
  #at = 0;

  /** Returns an uninitialized buffer. A large buffer gets its own allocation. */
  allocate(bytes: number): Buffer {
    if (bytes > slabBytes / 8) return Buffer.allocUnsafeSlow(bytes);
    if (this.#at + bytes > this.#slab.byteLength) {
      this.#slab = Buffer.allocUnsafeSlow(slabBytes).buffer as ArrayBuffer;
      this.#at = 0;
    }
    const buffer = Buffer.from(this.#slab, this.#at, bytes);
    // Keep buffers aligned to eight bytes, which makes copying faster.
    this.#at += (bytes + 7) & ~7;
    return buffer;
  }
}
