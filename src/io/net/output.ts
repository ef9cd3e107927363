// The bytes that wait for the socket. Everything that is written during one callback is gathered in
// one buffer and handed over once, by `process.nextTick`, or when the buffer is full. One write is under way at a
// time; while it is, `congested` tells writers of stream data to hold back, so that only small
// control frames add to the buffer.

import type { Clock } from "../time/clock.ts";
import type { Connection } from "./network.ts";

const outputBufferBytes = 64 << 10;
const maxSpareBuffers = 64;
const emptyBuffer = Buffer.alloc(0);

/** What the outputs of many connections share: the clock, and buffers that are not in use. */
export class OutputHost {
  readonly clock: Clock;
  readonly #spare: Buffer[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  acquireBuffer(): Buffer {
    return this.#spare.pop() ?? Buffer.allocUnsafeSlow(outputBufferBytes);
  }

  /** Buffers of another size, and more than a few, are left to the collector. */
  releaseBuffer(buffer: Buffer): void {
    if (buffer.length === outputBufferBytes && this.#spare.length < maxSpareBuffers) {
      this.#spare.push(buffer);
    }
  }
}

export class Output {
  /** Pending bytes are bytes[0, length). Writers `reserve`, write behind `length`, and move it. */
  bytes: Buffer = emptyBuffer;
  length = 0;
  /** When the write under way began. */
  stalledSinceMs = 0;
  readonly #connection: Connection;
  readonly #host: OutputHost;
  #inFlight: Buffer | undefined = undefined;
  #inFlightBytes = 0;
  #scheduled = false;
  #ending = false;
  #closed = false;

  constructor(connection: Connection, host: OutputHost) {
    this.#connection = connection;
    this.#host = host;
  }

  /** The socket is behind: stream data must wait. */
  get congested(): boolean {
    return this.#inFlight !== undefined && this.length >= outputBufferBytes;
  }

  get writing(): boolean {
    return this.#inFlight !== undefined;
  }

  /** Bytes not yet taken by the operating system. */
  get pendingBytes(): number {
    return this.length + this.#inFlightBytes;
  }

  /** Makes room for `bytes` more, and sees to it that they are sent. Returns the offset to write at. */
  reserve(bytes: number): number {
    if (!this.#scheduled) {
      this.#scheduled = true;
      process.nextTick(flushOutput, this);
    }
    return this.reserveForLater(bytes);
  }

  /** The same for bytes that leave with the next ones, or when the caller flushes. */
  reserveForLater(bytes: number): number {
    if (this.bytes.length - this.length < bytes) this.#ensureCapacity(bytes);
    return this.length;
  }

  #ensureCapacity(bytes: number): void {
    if (this.length > 0 && this.#inFlight === undefined) this.flush();
    if (this.bytes.length - this.length >= bytes) return;
    if (this.length === 0 && bytes <= outputBufferBytes) {
      this.#host.releaseBuffer(this.bytes);
      this.bytes = this.#host.acquireBuffer();
      return;
    }
    const grown = Buffer.allocUnsafeSlow(
      Math.max(this.bytes.length * 2, this.length + bytes, outputBufferBytes),
    );
    this.bytes.copy(grown, 0, 0, this.length);
    this.#host.releaseBuffer(this.bytes);
    this.bytes = grown;
  }

  /** Hands what is pending to the socket now, unless a write is under way. */
  flush(): void {
    if (this.#inFlight !== undefined) return;
    if (this.length === 0 || this.#closed) {
      if (this.#ending && !this.#closed) this.#finish();
      return;
    }
    const buffer = this.bytes;
    const length = this.length;
    this.length = 0;
    const taken = this.#connection.write(
      length === buffer.length ? buffer : new Uint8Array(buffer.buffer, buffer.byteOffset, length),
    );
    if (!taken) {
      this.#inFlight = buffer;
      this.#inFlightBytes = length;
      this.bytes = emptyBuffer;
      this.stalledSinceMs = this.#host.clock.now();
    } else if (this.#ending) this.#finish();
  }

  flushScheduled(): void {
    this.#scheduled = false;
    this.flush();
    if (this.length === 0 && this.bytes !== emptyBuffer) {
      this.#host.releaseBuffer(this.bytes);
      this.bytes = emptyBuffer;
    }
  }

  /** The write under way is done. */
  onWritable(): void {
    const buffer = this.#inFlight;
    if (buffer === undefined) return;
    this.#inFlight = undefined;
    this.#inFlightBytes = 0;
    this.#host.releaseBuffer(buffer);
    this.flush();
  }

  /** Sends what is pending, then closes our side of the connection. */
  end(): void {
    this.#ending = true;
    this.flush();
  }

  #finish(): void {
    this.#closed = true;
    this.#connection.end();
  }

  /** The connection is gone. */
  discard(): void {
    this.#closed = true;
    this.length = 0;
    this.bytes = emptyBuffer;
    this.#inFlight = undefined;
    this.#inFlightBytes = 0;
  }
}

function flushOutput(output: Output): void {
  output.flushScheduled();
}
