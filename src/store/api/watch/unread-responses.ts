// Limits the memory of large watch responses that clients have not read yet. Streams that receive
// the same events share a buffer, which is counted once. At the limit, watchers fall behind and
// later catch up from history, and streams that read nothing are aborted.

import type { Clock, Timer } from "../../../io/time/clock.ts";

export const defaultMaxUnreadBytes = 256 * 1024 * 1024;
/**
 * A stream is aborted if its client reads nothing for this long while other streams wait for
 * memory.
 */
export const stallMs = 2000;

export interface UnreadStream {
  /** Bytes that the client has not read, or undefined while the delay is on the server's side. */
  readonly unreadBytes: number | undefined;
  /** Called when memory is available again. */
  resumeWatchers(): void;
  /** Discards the unsent output and aborts the stream. */
  abortStalled(): void;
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

  /** Returns whether `stream` may send from `buffer` now. If not, the stream is resumed later. */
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

  /** Releases the buffers of a stream that has drained or ended. */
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
    // Wait until half of the budget is free. Otherwise every waiting stream would read its history
    // again, and only one could send it.
    if (this.bytes <= this.#maxBytes / 2) this.#resumeAll();
  }

  #watchForStalls(): void {
    if (this.#timer) return;
    const before = Array.from(this.#buffersOf, ([stream, buffers]) => ({
      stream,
      buffers,
      bytes: stream.unreadBytes,
    }));
    const check = () => {
      this.#timer = undefined;
      if (this.#waiting.size === 0) return;
      for (const { stream, buffers, bytes } of before) {
        if (bytes === undefined || this.#buffersOf.get(stream) !== buffers) continue;
        if (stream.unreadBytes === bytes) stream.abortStalled();
      }
      this.#resumeAll();
    };
    this.#timer = this.#clock.setTimer(stallMs, check, { unref: true });
  }

  #resumeAll(): void {
    for (const stream of this.#waiting) {
      this.#waiting.delete(stream);
      stream.resumeWatchers();
    }
  }
}
