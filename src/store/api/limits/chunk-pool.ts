// Reuses the large buffers in which range responses are encoded. A new buffer costs a page fault for
// every 4 KiB, and its release waits for a garbage collection.
//
// The transport does not report when it has sent a response. Each buffer is therefore kept with the
// receiver that it was passed to, and is reused only after that receiver has let go of it.

export const chunkBytes = 1024 * 1024;
/** When the pool is full, its oldest buffer is left to the garbage collector. */
const maxChunks = 6;

interface Holder {
  readonly holdsReply?: boolean;
}

export class ChunkPool {
  readonly #chunks: { readonly buffer: Buffer; readonly holder: Holder }[] = [];

  /** Returns an uninitialized buffer of at least `bytes` and at least `chunkBytes` bytes. */
  take(bytes: number): Buffer {
    const at =
      bytes > chunkBytes ? -1 : this.#chunks.findIndex(({ holder }) => holder.holdsReply === false);
    const reused = at < 0 ? undefined : this.#chunks.splice(at, 1)[0];
    return reused?.buffer ?? Buffer.allocUnsafeSlow(Math.max(chunkBytes, bytes));
  }

  /** Returns a buffer to the pool. From now on, only `holder` may refer to it. */
  give(buffer: Buffer, holder: Holder): void {
    if (buffer.length !== chunkBytes) return;
    if (this.#chunks.push({ buffer, holder }) > maxChunks) this.#chunks.shift();
  }
}
