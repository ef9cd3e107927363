// Splits a socket's byte stream into frames.
//
// A frame that lies within one chunk is exposed in place. A frame that spans chunks is copied into
// a buffer that grows with the bytes received, never with the length that the header declares. An
// oversized frame is skipped as it arrives, so the connection stays usable.

import { readUint32 } from "../../base/bytes.ts";
import type { ByteBudget } from "../../base/limits/byte-budget.ts";

/** Size of a frame header: type and length, 4 bytes each, big-endian. */
export const frameHeaderBytes = 8;
const minPartialBytes = 4096;
/**
 * Bytes that each reader may buffer outside the shared budget. Clients that exhaust the budget with
 * large incomplete frames therefore cannot block short requests.
 */
const exemptBytes = 32 * 1024;

/**
 * The result of `next`:
 *
 * - "frame": a complete frame is available.
 * - "too long": the frame is over the size limit, and its payload is skipped.
 * - "no memory": an incomplete frame does not fit the budget, and the connection must close.
 * - "nothing": more input is needed.
 */
export type ReadResult = "frame" | "too long" | "no memory" | "nothing";

export class FrameReader {
  type = 0;
  /** The payload length, which is also set for a skipped frame. */
  length = 0;
  /** The payload is source[start, end). The bytes are never overwritten. */
  source: Buffer = noBytes;
  start = 0;
  end = 0;
  readonly #maxPayloadBytes: number;
  readonly #budget: ByteBudget;
  #chunk: Buffer = noBytes;
  #at = 0;
  /** The first part of an incomplete frame. */
  #partial: Buffer = noBytes;
  #partialBytes = 0;
  #skipBytes = 0;

  /** `budget` limits the memory that the incomplete frames of all connections use together. */
  constructor(maxPayloadBytes: number, budget: ByteBudget) {
    this.#maxPayloadBytes = maxPayloadBytes;
    this.#budget = budget;
  }

  /** True if only part of the current frame has arrived. */
  get isMidFrame(): boolean {
    return this.#partialBytes > 0 || this.#skipBytes > 0;
  }

  /** Adds a chunk of input. The caller must not modify the chunk afterwards. */
  push(chunk: Buffer): void {
    const isRead = this.#at === this.#chunk.length;
    this.#chunk = isRead ? chunk : Buffer.concat([this.#chunk.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  next(): ReadResult {
    if (this.#skipBytes > 0 && !this.#skip()) return "nothing";
    if (this.#partialBytes > 0) return this.#nextFromPartial();
    const chunk = this.#chunk;
    const at = this.#at;
    const available = chunk.length - at;
    if (available < frameHeaderBytes)
      return available === 0 ? "nothing" : this.#bufferPartial(available);
    this.type = readUint32(chunk, at);
    const length = readUint32(chunk, at + 4);
    this.length = length;
    if (length > this.#maxPayloadBytes) return this.#skipFrame(frameHeaderBytes, "too long");
    if (available - frameHeaderBytes < length) return this.#bufferPartial(available);
    this.source = chunk;
    this.start = at + frameHeaderBytes;
    this.end = this.start + length;
    this.#at = this.end;
    return "frame";
  }

  /** Discards all buffered input and returns its memory to the budget. */
  release(): void {
    this.#releasePartial();
    this.#chunk = noBytes;
    this.#at = 0;
  }

  #nextFromPartial(): ReadResult {
    if (this.#partialBytes < frameHeaderBytes) {
      if (!this.#append(frameHeaderBytes)) return this.#outOfMemory();
      if (this.#partialBytes < frameHeaderBytes) return "nothing";
    }
    this.type = readUint32(this.#partial, 0);
    this.length = readUint32(this.#partial, 4);
    if (this.length > this.#maxPayloadBytes) {
      this.#releasePartial();
      return this.#skipFrame(0, "too long");
    }
    const frameBytes = frameHeaderBytes + this.length;
    if (!this.#append(frameBytes)) return this.#outOfMemory();
    if (this.#partialBytes < frameBytes) return "nothing";
    this.source = this.#partial;
    this.start = frameHeaderBytes;
    this.end = frameBytes;
    this.#releasePartial();
    return "frame";
  }

  #bufferPartial(available: number): ReadResult {
    if (!this.#append(available)) return this.#outOfMemory();
    return "nothing";
  }

  /**
   * Appends input to the incomplete frame until it has `bytes` bytes or the chunk ends. Returns
   * false if the budget is exhausted.
   */
  #append(bytes: number): boolean {
    const from = this.#at;
    const count = Math.min(bytes - this.#partialBytes, this.#chunk.length - from);
    const needed = this.#partialBytes + count;
    if (needed > this.#partial.length && !this.#grow(needed)) return false;
    this.#chunk.copy(this.#partial, this.#partialBytes, from, from + count);
    this.#partialBytes = needed;
    this.#at = from + count;
    return true;
  }

  #grow(needed: number): boolean {
    const maxFrameBytes = frameHeaderBytes + this.#maxPayloadBytes;
    const size = Math.min(Math.max(2 * needed, minPartialBytes), Math.max(maxFrameBytes, needed));
    if (!this.#budget.tryAcquire(countedBytes(size) - countedBytes(this.#partial.length)))
      return false;
    const grown = Buffer.allocUnsafeSlow(size);
    this.#partial.copy(grown, 0, 0, this.#partialBytes);
    this.#partial = grown;
    return true;
  }

  #outOfMemory(): ReadResult {
    this.release();
    return "no memory";
  }

  #skipFrame(headerBytes: number, result: ReadResult): ReadResult {
    this.#at += headerBytes;
    this.#skipBytes = this.length;
    this.#skip();
    return result;
  }

  /** Skips payload bytes. Returns false if more bytes remain to be skipped. */
  #skip(): boolean {
    const count = Math.min(this.#skipBytes, this.#chunk.length - this.#at);
    this.#at += count;
    this.#skipBytes -= count;
    return this.#skipBytes === 0;
  }

  #releasePartial(): void {
    this.#budget.release(countedBytes(this.#partial.length));
    this.#partial = noBytes;
    this.#partialBytes = 0;
  }
}

function countedBytes(bufferBytes: number): number {
  return Math.max(0, bufferBytes - exemptBytes);
}

const noBytes = Buffer.alloc(0);
