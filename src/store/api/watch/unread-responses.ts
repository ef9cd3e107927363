// Bounds the memory of large responses that wait for their readers. Streams that get the same events share one buffer,
// which counts once. At the bound further ones are left to history, and streams that read nothing are cut off.

import type { Clock, Timer } from "../../../io/time/clock.ts";

export const unreadBytesMaxDefault = 256 * 1024 * 1024;
/** Who takes no byte for so long while others wait for memory is cut off. */
export const stallMs = 2000;

export interface UnreadStream {
  /** undefined while the client is not to blame. */
  readonly unreadBytes: number | undefined;
  /** There is memory again. */
  resumeWatchers(): void;
  /** Drops what it has not sent, and ends. */
  cutOff(): void;
}

export class UnreadResponses {
  bytes = 0;
  readonly #maxBytes: number;
  readonly #clock: Clock;
  readonly #buffersOf = new Map<UnreadStream, Set<Buffer>>();
  readonly #holders = new Map<Buffer, number>();
  readonly #waiting = new Set<UnreadStream>();
  #timer: Timer | undefined;

  constructor(maxBytes: number, clock: Clock) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
  }

  /** Whether `stream` may send from `buffer` now; else it is resumed later. */
  admits(stream: UnreadStream, buffer: Buffer): boolean {
    if (this.bytes < this.#maxBytes || this.#holders.has(buffer)) return true;
    this.#waiting.add(stream);
    this.#watchForStalls();
    return false;
  }

  hold(stream: UnreadStream, buffer: Buffer): void {
    const own = this.#buffersOf.get(stream) ?? new Set();
    if (own.has(buffer)) return;
    this.#buffersOf.set(stream, own.add(buffer));
    const holders = this.#holders.get(buffer) ?? 0;
    this.#holders.set(buffer, holders + 1);
    if (holders === 0) this.bytes += buffer.length;
  }

  /** The stream has drained or ended. */
  release(stream: UnreadStream): void {
    this.#waiting.delete(stream);
    for (const buffer of this.#buffersOf.get(stream) ?? []) {
      const holders = (this.#holders.get(buffer) as number) - 1;
      if (holders > 0) this.#holders.set(buffer, holders);
      else {
        this.#holders.delete(buffer);
        this.bytes -= buffer.length;
      }
    }
    this.#buffersOf.delete(stream);
    // Not for the first free byte: all who wait would read their history again, and one would get to send it.
    if (this.bytes <= this.#maxBytes / 2) this.#resumeAll();
  }

  #watchForStalls(): void {
    if (this.#timer) return;
    const before = Array.from(this.#buffersOf, ([stream, buffers]) => ({
      stream,
      buffers,
      bytes: stream.unreadBytes,
    }));
    const look = () => {
      this.#timer = undefined;
      if (this.#waiting.size === 0) return;
      for (const { stream, buffers, bytes } of before) {
        if (bytes === undefined || this.#buffersOf.get(stream) !== buffers) continue;
        if (stream.unreadBytes === bytes) stream.cutOff();
      }
      this.#resumeAll();
    };
    this.#timer = this.#clock.setTimer(stallMs, look, { unref: true });
  }

  #resumeAll(): void {
    for (const stream of this.#waiting) {
      this.#waiting.delete(stream);
      stream.resumeWatchers();
    }
  }
}
