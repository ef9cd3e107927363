// Memory for many small buffers that live about equally long: cut from blocks, each let go of when the last buffer in
// it is. Node's own pool has blocks of 8 KiB, and making a block costs as much as filling it.

const slabBytes = 64 * 1024;

export class SlabAllocator {
  #slab = new ArrayBuffer(0);
  #at = 0;

  /** A buffer whose bytes are all still to be written. Large ones get memory of their own. */
  allocate(bytes: number): Buffer {
    if (bytes > slabBytes / 8) return Buffer.allocUnsafeSlow(bytes);
    if (this.#at + bytes > this.#slab.byteLength) {
      this.#slab = Buffer.allocUnsafeSlow(slabBytes).buffer as ArrayBuffer;
      this.#at = 0;
    }
    const buffer = Buffer.from(this.#slab, this.#at, bytes);
    // Typed arrays begin at multiples of eight, which copying likes.
    this.#at += (bytes + 7) & ~7;
    return buffer;
  }
}
