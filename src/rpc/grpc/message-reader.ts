// Splits a stream's DATA chunks into length-prefixed gRPC messages (a flag byte, a 32-bit length
// and the payload). A message contained in one chunk is delivered without copying. Any other
// message is assembled in its own buffer, which grows with the bytes received and not with the
// announced length. Assembly buffers count against a budget that many streams share.

import { readUint32, writeUint32 } from "../../base/bytes.ts";
import type { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Status } from "../../base/status.ts";
import { type Failure, tooLargeToReceive } from "./failure.ts";

export const frameHeaderBytes = 5;

export interface ReadFailure extends Failure {
  /** The length that follows an invalid flag byte. */
  readonly length?: number;
}

/**
 * A node in the linked list of unread chunks. One window can hold tens of thousands of small
 * chunks, so shifting an array would be too slow.
 */
interface QueuedChunk {
  readonly chunk: Buffer;
  readonly start: number;
  readonly end: number;
  next: QueuedChunk | undefined;
}

/** Maximum initial size of an assembly buffer. */
const maxInitialAssemblyBytes = 16_384;

/**
 * Call `push` with each chunk, and then call `next` until it returns false. After it returns true,
 * `message[start, end)` is the payload and `compressed` is its flag. Once `failure` is set, no
 * further messages can be read.
 */
export class MessageReader {
  message: Buffer = emptyBuffer;
  start = 0;
  end = 0;
  compressed = false;
  /** The flag byte of the current message. */
  flag = 0;
  failure: ReadFailure | undefined;
  /** Bytes consumed since the last `takeCredit`. */
  #creditBytes = 0;
  readonly #limitBytes: number;
  readonly #budget: ByteBudget;
  readonly #maxFlag: number;
  /** The unread input is this chunk from #offset to #chunkEnd, followed by the queued chunks. */
  #chunk: Buffer | undefined;
  #offset = 0;
  #chunkEnd = 0;
  #first: QueuedChunk | undefined;
  #last: QueuedChunk | undefined;
  /** Collects a message prefix that is split across chunks. */
  #header: Buffer | undefined;
  #headerBytes = 0;
  #assembly: Buffer | undefined;
  #assembledBytes = 0;
  #assemblyLength = 0;

  /**
   * `maxFlag` is the largest valid flag byte. gRPC uses 0 and 1, but other protocols with the same
   * framing use more.
   */
  constructor(limitBytes: number, budget: ByteBudget, maxFlag = 1) {
    this.#limitBytes = limitBytes;
    this.#budget = budget;
    this.#maxFlag = maxFlag;
  }

  /** Appends chunk[start, end) to the input. The caller must not modify those bytes afterwards. */
  push(chunk: Buffer, start: number, end: number): void {
    if (start === end) return;
    if (this.#chunk !== undefined) {
      const queued: QueuedChunk = { chunk, start, end, next: undefined };
      if (this.#last === undefined) this.#first = queued;
      else this.#last.next = queued;
      this.#last = queued;
      return;
    }
    this.#chunk = chunk;
    this.#offset = start;
    this.#chunkEnd = end;
  }

  /** True if a message is incomplete or unread chunks remain. */
  get isMidMessage(): boolean {
    return this.#headerBytes > 0 || this.#assembly !== undefined || this.#chunk !== undefined;
  }

  /**
   * Returns the bytes consumed since the last call, which should be returned to the peer's
   * flow-control window.
   */
  takeCredit(): number {
    const bytes = this.#creditBytes;
    this.#creditBytes = 0;
    return bytes;
  }

  next(): boolean {
    while (this.failure === undefined && this.#chunk !== undefined) {
      if (this.#assembly !== undefined) {
        if (this.#fillAssembly(this.#chunk)) return true;
      } else if (this.#readHeader(this.#chunk)) {
        return true;
      }
    }
    return false;
  }

  /**
   * Discards all buffered input and returns its bytes to the budget. Call this when the stream ends
   * early.
   */
  release(): void {
    if (this.#assembly !== undefined) this.#budget.release(this.#assembly.length);
    this.#assembly = undefined;
    this.#chunk = undefined;
    this.#first = this.#last = undefined;
    this.#headerBytes = 0;
    this.message = emptyBuffer;
  }

  /**
   * Reads a message prefix. Returns true if the whole payload is also available in the current
   * chunk.
   */
  #readHeader(chunk: Buffer): boolean {
    let flag: number;
    let length: number;
    if (this.#headerBytes === 0 && this.#chunkEnd - this.#offset >= frameHeaderBytes) {
      flag = chunk[this.#offset] as number;
      length = readUint32(chunk, this.#offset + 1);
      this.#advance(frameHeaderBytes);
    } else {
      this.#header ??= Buffer.alloc(frameHeaderBytes);
      const wanted = frameHeaderBytes - this.#headerBytes;
      const taken = Math.min(wanted, this.#chunkEnd - this.#offset);
      chunk.copy(this.#header, this.#headerBytes, this.#offset, this.#offset + taken);
      this.#headerBytes += taken;
      this.#advance(taken);
      if (this.#headerBytes < frameHeaderBytes) return false;
      this.#headerBytes = 0;
      flag = this.#header[0] as number;
      length = readUint32(this.#header, 1);
    }
    return this.#begin(flag, length);
  }

  #begin(flag: number, length: number): boolean {
    if (flag > this.#maxFlag) {
      const message = `grpc: received unexpected payload format ${flag}`;
      this.failure = { code: Status.INTERNAL, message, length };
      return false;
    }
    if (length > this.#limitBytes) {
      this.failure = tooLargeToReceive(length, this.#limitBytes);
      return false;
    }
    this.flag = flag;
    this.compressed = (flag & 1) === 1;
    if (length === 0) {
      this.message = emptyBuffer;
      this.start = this.end = 0;
      return true;
    }
    const chunk = this.#chunk;
    if (chunk !== undefined && this.#chunkEnd - this.#offset >= length) {
      this.message = chunk;
      this.start = this.#offset;
      this.end = this.#offset + length;
      this.#advance(length);
      return true;
    }
    this.#assemblyLength = length;
    this.#assembledBytes = 0;
    this.#growAssembly(Math.min(length, maxInitialAssemblyBytes));
    return false;
  }

  #fillAssembly(chunk: Buffer): boolean {
    const wanted = this.#assemblyLength - this.#assembledBytes;
    const taken = Math.min(wanted, this.#chunkEnd - this.#offset);
    const needed = this.#assembledBytes + taken;
    let assembly = this.#assembly as Buffer;
    if (needed > assembly.length) {
      const capacity = Math.min(this.#assemblyLength, Math.max(needed, assembly.length * 2));
      if (!this.#growAssembly(capacity)) return false;
      assembly = this.#assembly as Buffer;
    }
    chunk.copy(assembly, this.#assembledBytes, this.#offset, this.#offset + taken);
    this.#assembledBytes = needed;
    this.#advance(taken);
    if (needed < this.#assemblyLength) return false;
    this.message = assembly;
    this.start = 0;
    this.end = needed;
    this.#budget.release(assembly.length);
    this.#assembly = undefined;
    return true;
  }

  #growAssembly(capacity: number): boolean {
    const before = this.#assembly?.length ?? 0;
    if (!this.#budget.tryAcquire(capacity - before)) {
      return this.#exceedLimit(
        `grpc: partially received messages exceed the memory limit (${this.#budget.limitBytes} bytes)`,
      );
    }
    const grown = Buffer.allocUnsafeSlow(capacity);
    this.#assembly?.copy(grown, 0, 0, this.#assembledBytes);
    this.#assembly = grown;
    return true;
  }

  #advance(bytes: number): void {
    this.#creditBytes += bytes;
    this.#offset += bytes;
    if (this.#offset < this.#chunkEnd) return;
    const next = this.#first;
    this.#first = next?.next;
    if (this.#first === undefined) this.#last = undefined;
    this.#chunk = next?.chunk;
    this.#offset = next?.start ?? 0;
    this.#chunkEnd = next?.end ?? 0;
  }

  #exceedLimit(message: string): false {
    this.failure = { code: Status.RESOURCE_EXHAUSTED, message };
    return false;
  }
}

const emptyBuffer = Buffer.alloc(0);

/** Writes the 5-byte message prefix at the start of `target`. */
export function writeFrameHeader(target: Uint8Array, compressed: boolean, length: number): void {
  target[0] = compressed ? 1 : 0;
  writeUint32(target, 1, length);
}
