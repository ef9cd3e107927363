// Buffers sequential output in chunks, so that the file receives a few large writes. Appending
// never waits, so the owner must check `isBehind` and await `drained()` for backpressure. At most
// one write is in flight.

import { assert } from "../../../base/assert.ts";
import type { DiskFile } from "../../../io/disk/disk.ts";

/**
 * Number of queued chunks at which `isBehind` becomes true. Reaching `maxQueuedChunks` means that the
 * owner ignored the backpressure, which is a bug.
 */
const highWaterChunks = 2;
const maxQueuedChunks = 256;

export class ChunkOutput {
  readonly #file: DiskFile;
  readonly #chunkBytes: number;
  #chunk: Buffer;
  #filled = 0;
  /** File offset of the current chunk. */
  #chunkPosition: number;
  readonly #queue: { readonly chunk: Buffer; readonly end: number; readonly position: number }[] =
    [];
  readonly #spare: Buffer[] = [];
  #isWriting = false;
  #failure: { readonly error: unknown } | undefined;
  #waiters: (() => void)[] = [];

  constructor(file: DiskFile, position: number, chunkBytes: number) {
    this.#file = file;
    this.#chunkBytes = chunkBytes;
    this.#chunk = Buffer.allocUnsafe(chunkBytes);
    this.#chunkPosition = position;
  }

  /** File offset of the next byte to be appended. */
  get position(): number {
    return this.#chunkPosition + this.#filled;
  }

  /**
   * Whether the owner should await `drained()`, because too many chunks are queued or a write has
   * failed.
   */
  get isBehind(): boolean {
    return this.#queue.length >= highWaterChunks || this.#failure !== undefined;
  }

  append(source: Buffer, start: number, end: number): void {
    let from = start;
    while (from < end) {
      if (this.#filled === this.#chunkBytes) this.#enqueueChunk();
      const count = Math.min(end - from, this.#chunkBytes - this.#filled);
      source.copy(this.#chunk, this.#filled, from, from + count);
      this.#filled += count;
      from += count;
    }
  }

  appendZeros(count: number): void {
    let left = count;
    while (left > 0) {
      if (this.#filled === this.#chunkBytes) this.#enqueueChunk();
      const step = Math.min(left, this.#chunkBytes - this.#filled);
      this.#chunk.fill(0, this.#filled, this.#filled + step);
      this.#filled += step;
      left -= step;
    }
  }

  /**
   * Resolves when the queue is short enough to append again. Rejects with the error of a failed
   * write.
   */
  async drained(): Promise<void> {
    while (this.#failure === undefined && this.#queue.length >= highWaterChunks) await this.#step();
    this.#throwFailure();
  }

  /** Writes everything that has been appended. */
  async flush(): Promise<void> {
    if (this.#filled > 0) this.#enqueueChunk();
    await this.settled();
    this.#throwFailure();
  }

  /** Resolves when no write is in flight, whether the writes succeeded or failed. */
  async settled(): Promise<void> {
    while (this.#isWriting) await this.#step();
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #step(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Queues the current chunk for writing and starts a new one. */
  #enqueueChunk(): void {
    const position = this.#chunkPosition;
    if (this.#failure === undefined) {
      assert(
        this.#queue.length < maxQueuedChunks,
        "the writer ignored backpressure from its output",
      );
      this.#queue.push({ chunk: this.#chunk, end: this.#filled, position });
      this.#chunk = this.#spare.pop() ?? Buffer.allocUnsafe(this.#chunkBytes);
      if (!this.#isWriting) void this.#writeQueue();
    }
    this.#chunkPosition = position + this.#filled;
    this.#filled = 0;
  }

  async #writeQueue(): Promise<void> {
    this.#isWriting = true;
    try {
      for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
        await this.#file.write(next.chunk, 0, next.end, next.position);
        this.#queue.shift();
        if (this.#spare.length < highWaterChunks) this.#spare.push(next.chunk);
        if (this.#queue.length < highWaterChunks) this.#wake();
      }
    } catch (error) {
      this.#failure = { error };
      this.#queue.length = 0;
    }
    this.#isWriting = false;
    this.#wake();
  }

  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }
}
