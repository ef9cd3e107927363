// The protocol between the command line and the agent that runs its command. A frame has one byte
// for its kind, four for its length, and a payload of bytes or JSON.
//
//     command line                          agent
//     start {command, slot, terminal}  ->
//                                      <-   note {text}, while it installs the release
//                                      <-   started {hasTerminal}
//     input, resize, end               ->
//                                      <-   output, errors
//                                      <-   exit {exitCode, text}, or failure {message, hint}
//
// Only `end` means end of file, and only `exit` means that the output is complete. A connection that
// closes without them is broken.
//
// Backpressure uses a window, as in SSH. A frame is acknowledged once its receiver has taken it.
// Both sides can therefore read the connection at all times, and notice a lost peer even while
// the command ignores its input or a pager holds up the output.

import type { Duplex } from "node:stream";
import { Wakeup } from "../../../base/async/wakeup.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { repeat } from "../../../io/time/repeat.ts";

/** The index is the byte in the frame, so new kinds go at the end. Receivers skip unknown kinds. */
const kinds = [
  ...(["ping", "ack", "start", "input", "end", "resize"] as const),
  ...(["note", "started", "output", "errors", "exit", "failure"] as const),
];
type FrameKind = (typeof kinds)[number];

export interface Frame {
  readonly kind: FrameKind | undefined;
  readonly payload: Buffer;
}

const headerBytes = 5;
export const maxPayloadBytes = 256 * 1024;
/** With the usual 64 KiB in each frame, this allows 20 MB/s over a round trip of 100 ms. */
const windowFrames = 32;
const pingMs = 5_000;
/** Counting intervals instead of time keeps a blocked event loop from blaming the peer. */
const maxSilentPings = 6;

export class ConsoleChannel implements Disposable {
  readonly #stream: Duplex;
  readonly #closing = new AbortController();
  /** Aborts when the connection has ended. The reason is an Error. */
  readonly closed: AbortSignal = this.#closing.signal;
  readonly #received: Frame[] = [];
  readonly #wakeup = new Wakeup();
  #credit = windowFrames;
  #silentPings = 0;

  constructor(stream: Duplex, clock: Clock) {
    this.#stream = stream.on("drain", () => this.#wakeup.wake());
    const pings = repeat(clock, pingMs, async () => {
      if (++this.#silentPings <= maxSilentPings) stream.write(encodeFrame("ping"));
      else this.close(new Error(`no response for ${(maxSilentPings * pingMs) / 1000} s`));
    });
    this.closed.addEventListener("abort", () => pings.cancel());
    this.#read().catch((error) => this.close(error));
  }

  /** Waits for room in the window. Does nothing once the channel is closed. */
  async send(kind: FrameKind, payload?: object): Promise<void> {
    while (!this.closed.aborted && (this.#credit <= 0 || this.#stream.writableNeedDrain))
      await this.#wakeup.wait();
    this.#credit--;
    if (!this.closed.aborted) this.#stream.write(encodeFrame(kind, payload));
  }

  async sendBytes(kind: FrameKind, bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += maxPayloadBytes)
      await this.send(kind, bytes.subarray(at, at + maxPayloadBytes));
  }

  /** Returns the next frame, or undefined once the channel is closed and no frame is left. */
  async receive(): Promise<Frame | undefined> {
    // A peer that does not read must not be able to pile up acknowledgements here.
    while (!this.closed.aborted && (this.#received.length === 0 || this.#stream.writableNeedDrain))
      await this.#wakeup.wait();
    if (!this.closed.aborted) this.#stream.write(encodeFrame("ack"));
    return this.#received.shift();
  }

  close(reason: Error): void {
    this.#closing.abort(reason);
    this.#stream.destroy();
    this.#wakeup.wake();
  }

  [Symbol.dispose](): void {
    this.close(new Error("the connection was closed"));
  }

  async #read(): Promise<void> {
    for await (const frame of readFrames(this.#stream)) {
      const kind = kinds[frame.readUInt8()];
      this.#silentPings = 0;
      if (kind === "ack") this.#credit++;
      else if (kind !== "ping") this.#received.push({ kind, payload: frame.subarray(headerBytes) });
      // Transfer's `failure` may come on top of a full window.
      if (this.#received.length > windowFrames + 1) throw new Error("the peer sends too fast");
      this.#wakeup.wake();
    }
    this[Symbol.dispose]();
  }
}

export function encodeFrame(kind: FrameKind, payload: object = Buffer.alloc(0)): Buffer {
  const bytes = payload instanceof Uint8Array ? payload : Buffer.from(JSON.stringify(payload));
  const header = Buffer.alloc(headerBytes, kinds.indexOf(kind));
  header.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([header, bytes]);
}

/** Yields whole frames with their headers. A partial frame at the end is dropped. */
export async function* readFrames(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  let rest = Buffer.alloc(0);
  for await (const chunk of stream) {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= headerBytes) {
      const end = headerBytes + rest.readUInt32BE(1);
      if (end > headerBytes + maxPayloadBytes) throw new Error("the peer sent an oversized frame");
      if (end > rest.length) break;
      yield rest.subarray(0, end);
      rest = rest.subarray(end);
    }
  }
}
