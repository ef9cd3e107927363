// The write buffer of a connection. Everything that is written during one callback is collected in
// one buffer. It is passed to the socket in a single write on `process.nextTick`, or earlier if it
// fills up.
//
// Only one write is in flight at a time. If the buffer fills up meanwhile, `congested` signals
// writers of stream data to wait, so that only small control frames can add to it.

import type { Clock } from "../time/clock.ts";
import type { Connection } from "./network.ts";

const outputBufferBytes = 64 << 10;
const smallBufferBytes = 4 << 10;
/** Limits the spare buffers of each of the two sizes. */
const maxSpareBytes = 4 << 20;
const emptyBuffer = Buffer.alloc(0);

/**
 * The state that the outputs of many connections share: the clock and a pool of spare buffers.
 *
 * One commit can answer hundreds of connections, which then all hold a buffer. If each took a full-sized
 * one, they would exhaust the pool, and every further reply would leave 64 KiB of garbage.
 */
export class OutputHost {
  readonly clock: Clock;
  readonly #spareSmall: Buffer[] = [];
  readonly #spareLarge: Buffer[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  acquireBuffer(minBytes = outputBufferBytes): Buffer {
    if (minBytes <= smallBufferBytes)
      return this.#spareSmall.pop() ?? Buffer.allocUnsafeSlow(smallBufferBytes);
    if (minBytes <= outputBufferBytes)
      return this.#spareLarge.pop() ?? Buffer.allocUnsafeSlow(outputBufferBytes);
    return Buffer.allocUnsafeSlow(minBytes);
  }

  /**
   * Returns a buffer to the pool. It is left to the garbage collector if it has a non-standard size
   * or the pool is full.
   */
  releaseBuffer(buffer: Buffer): void {
    const size = buffer.length;
    if (size !== smallBufferBytes && size !== outputBufferBytes) return;
    const spares = size === smallBufferBytes ? this.#spareSmall : this.#spareLarge;
    if (spares.length * size < maxSpareBytes) spares.push(buffer);
  }
}

export class Output {
  /**
   * The pending data is bytes[0, length). A writer calls `reserve`, writes at `length`, and then
   * advances `length`.
   */
  bytes: Buffer = emptyBuffer;
  length = 0;
  /** The time at which the write in flight started. */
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

  /** True if a write is in flight and the buffer is full. Stream data must then wait. */
  get congested(): boolean {
    return this.#inFlight !== undefined && this.length >= outputBufferBytes;
  }

  get writing(): boolean {
    return this.#inFlight !== undefined;
  }

  /** Number of bytes that the operating system has not accepted yet. */
  get pendingBytes(): number {
    return this.length + this.#inFlightBytes;
  }

  /** Ensures space for `bytes` more bytes and schedules a flush. Returns the offset to write at. */
  reserve(bytes: number): number {
    if (!this.#scheduled) {
      this.#scheduled = true;
      process.nextTick(flushOutput, this);
    }
    return this.reserveForLater(bytes);
  }

  /** Like `reserve`, but does not schedule a flush. The bytes are sent with the next flush. */
  reserveForLater(bytes: number): number {
    if (this.bytes.length - this.length < bytes) this.#ensureCapacity(bytes);
    return this.length;
  }

  #ensureCapacity(bytes: number): void {
    if (this.length > 0 && this.length + bytes > outputBufferBytes) this.flush();
    if (this.bytes.length - this.length >= bytes) return;
    const grown = this.#host.acquireBuffer(Math.max(this.bytes.length * 2, this.length + bytes));
    if (this.length > 0) this.bytes.copy(grown, 0, 0, this.length);
    this.#host.releaseBuffer(this.bytes);
    this.bytes = grown;
  }

  /** Writes the pending bytes to the socket now, unless a write is in flight. */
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

  /** Must be called when the write in flight has completed. */
  onWritable(): void {
    const buffer = this.#inFlight;
    if (buffer === undefined) return;
    this.#inFlight = undefined;
    this.#inFlightBytes = 0;
    this.#host.releaseBuffer(buffer);
    this.flush();
  }

  /** Sends the pending bytes, and then closes our side of the connection. */
  end(): void {
    this.#ending = true;
    this.flush();
  }

  #finish(): void {
    this.#closed = true;
    this.#connection.end();
  }

  /** Drops all pending bytes. Call it when the connection has closed. */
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
