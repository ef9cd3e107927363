// Provides the buffers in which watch streams gather framed messages for a single write. Bytes that
// have been handed out are never overwritten. A large batch gives up its buffer, and a small one is
// copied into a chunk that all streams share, so an idle stream holds no memory.

const minGatherBytes = 4 * 1024;
const maxShareBytes = 8 * 1024;
const sharedChunkBytes = 64 * 1024;
const maxIdleBuffers = 16;

/** A finished batch, in source[start, end). */
export interface GatheredBytes {
  source: Buffer;
  start: number;
  end: number;
}

/** The buffer pool that all streams of one service share. */
export class OutputPool {
  readonly #idle: Buffer[] = [];
  #shared: Buffer = Buffer.allocUnsafeSlow(sharedChunkBytes);
  #sharedEnd = 0;
  readonly #result: GatheredBytes = { source: this.#shared, start: 0, end: 0 };

  /** Returns a buffer of at least `sizeBytes` bytes. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes <= minGatherBytes) {
      return this.#idle.pop() ?? Buffer.allocUnsafeSlow(minGatherBytes);
    }
    return Buffer.allocUnsafeSlow(sizeBytes);
  }

  /**
   * Takes the buffer back and returns buffer[0, end) in a form that is safe to send. The returned
   * object is reused by the next call.
   */
  finish(buffer: Buffer, end: number): GatheredBytes {
    const result = this.#result;
    if (end > maxShareBytes) {
      result.source = buffer;
      result.start = 0;
      result.end = end;
      return result;
    }
    if (end > sharedChunkBytes - this.#sharedEnd) {
      this.#shared = Buffer.allocUnsafeSlow(sharedChunkBytes);
      this.#sharedEnd = 0;
    }
    buffer.copy(this.#shared, this.#sharedEnd, 0, end);
    result.source = this.#shared;
    result.start = this.#sharedEnd;
    this.#sharedEnd += end;
    result.end = this.#sharedEnd;
    this.release(buffer);
    return result;
  }

  /** Returns a buffer whose contents are no longer needed to the pool. */
  release(buffer: Buffer): void {
    if (buffer.length === minGatherBytes && this.#idle.length < maxIdleBuffers) {
      this.#idle.push(buffer);
    }
  }
}
