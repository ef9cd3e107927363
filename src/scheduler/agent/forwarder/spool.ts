// The bytes on their way to one connection, as a queue of blocks in memory.
//
// Small pieces collect in a block, so that a message usually takes one write. Blocks are reused,
// because the page faults of fresh memory cost more than the copy. A spool never refuses bytes.
// Its user stops reading from the source while `isFull`, so an exhausted limit results in plain
// backpressure.

import type { Connection } from "../../../io/net/network.ts";

const blockBytes = 65_536;
/**
 * The limit for all spools. A spool grows only while it is smaller than the space that is left, so
 * a few large messages cannot displace the small ones.
 */
const maxBlocks = 2_048;
export const maxSpooledBytes = (maxBlocks / 2) * blockBytes;
const maxUnusedBlocks = 64;
/** Larger pieces are written without a copy. */
const maxCopiedBytes = 8_192;

/** The memory that all spools of a forwarder share. */
export class SpoolSpace {
  /** Receives the data of all connections. Its contents last until the next read. */
  readonly readBuffer = Buffer.allocUnsafeSlow(blockBytes);
  freeBlocks = maxBlocks;
  readonly #unused: Buffer[] = [];

  take(): Buffer {
    this.freeBlocks--;
    return this.#unused.pop() ?? Buffer.allocUnsafeSlow(blockBytes);
  }

  give(block: Buffer, mayReuse = true): void {
    this.freeBlocks++;
    if (mayReuse && this.#unused.length < maxUnusedBlocks) this.#unused.push(block);
  }
}

export class Spool {
  /** The destination. Without one, the bytes wait. */
  target: Connection | undefined;
  /** Whether the spool may use its share of the space, rather than two blocks. */
  mayGrow = false;
  readonly #space: SpoolSpace;
  /** All blocks but the last one are full. */
  readonly #blocks: Buffer[] = [];
  #lastBytes = 0;
  /** The block of the write that the target has not completed. */
  #sending: Buffer | undefined;

  constructor(space: SpoolSpace) {
    this.#space = space;
  }

  get isEmpty(): boolean {
    return this.#blocks.length === 0 && !this.#sending;
  }

  get isFull(): boolean {
    if (this.mayGrow) return this.#blocks.length >= Math.max(2, this.#space.freeBlocks);
    return this.#sending !== undefined || this.#blocks.length >= 2;
  }

  /** Appends bytes or Latin-1 text. The caller may reuse the bytes at once, and must call `flush`. */
  push(data: Buffer | string): void {
    const isText = typeof data === "string";
    const isLarge = !isText && data.length > maxCopiedBytes && data.length <= blockBytes;
    if (isLarge && this.target && this.isEmpty) {
      if (this.target.write(data, this.#keep)) this.onWritable();
      else this.#sending ??= this.#space.take();
      return;
    }
    for (let at = 0; at < data.length; ) {
      if (this.#blocks.length === 0 || this.#lastBytes === blockBytes) {
        this.#blocks.push(this.#space.take());
        this.#lastBytes = 0;
      }
      const block = this.#blocks.at(-1) as Buffer;
      const count = isText
        ? block.write(data.slice(at), this.#lastBytes, "latin1")
        : data.copy(block, this.#lastBytes, at);
      this.#lastBytes += count;
      at += count;
    }
  }

  /** Inserts Latin-1 text before the waiting bytes. The spool must not have a target yet. */
  prepend(text: string): void {
    const [blocks, lastBytes] = [this.#blocks.splice(0), this.#lastBytes];
    this.push(text);
    for (const block of blocks) {
      this.push(block === blocks.at(-1) ? block.subarray(0, lastBytes) : block);
      this.#space.give(block);
    }
  }

  /** Writes as much as the target accepts. */
  flush(): void {
    while (this.target && !this.#sending && this.#blocks.length > 0) {
      this.#sending = this.#blocks.shift() as Buffer;
      const length = this.#blocks.length > 0 ? blockBytes : this.#lastBytes;
      if (this.target.write(this.#sending.subarray(0, length))) this.onWritable();
    }
  }

  /** Must be called when the target has completed a write. */
  onWritable(): void {
    if (this.#sending) this.#space.give(this.#sending);
    this.#sending = undefined;
  }

  /** Discards the bytes and the target. */
  clear(): void {
    // The operating system may still be reading the block of an aborted write.
    if (this.#sending) this.#space.give(this.#sending, false);
    while (this.#blocks.length > 0) this.#space.give(this.#blocks.pop() as Buffer);
    this.target = this.#sending = undefined;
  }

  readonly #keep = (unsent: Uint8Array): Uint8Array => {
    this.#sending = this.#space.take();
    this.#sending.set(unsent);
    return this.#sending.subarray(0, unsent.length);
  };
}
