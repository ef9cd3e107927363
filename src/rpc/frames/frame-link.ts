// Frames on one connection, for either end and for every protocol that has them: finds them in what comes, gathers what goes,
// holds the other end up on request, and ends so that the last frames arrive. What a frame means is its owner's affair.

import type { ByteBudget } from "../../base/limits/byte-budget.ts";
import { linger } from "../../io/net/linger.ts";
import type { Connection, ConnectionHandler } from "../../io/net/network.ts";
import { Output, type OutputHost } from "../../io/net/output.ts";
import { FrameReader } from "./frame-reader.ts";
import { writeFrame } from "./write-frame.ts";

export interface FrameLinkOwner {
  /** The payload is source[start, end), and is never overwritten. */
  onFrame(type: number, source: Buffer, start: number, end: number): void;
  /** Its payload is skipped; the frames behind it come as usual. */
  onTooLong(type: number, length: number): void;
  /** The budget has no room for the frame that has begun. Nothing more is read: end the link. */
  onNoMemory(): void;
  /** The socket has taken a write that it had no room for at first. */
  onWritable(): void;
  /** The other end sends no more. While the link is paused, frames may still wait in it. */
  onEnd(): void;
  /** Once, at last. `error` is undefined after an orderly end. */
  onClose(error: Error | undefined): void;
}

/** What links share, and what one frame may have. */
export interface FrameLinkDependencies {
  readonly host: OutputHost;
  /** For unfinished frames. */
  readonly budget: ByteBudget;
  readonly payloadBytesMax: number;
}

export class FrameLink implements ConnectionHandler {
  /** Frames may be written into it in place; its bound is the owner's to keep. */
  readonly output: Output;
  isClosed = false;
  /** When the last bytes came, or were let in again. */
  receivedMs: number;
  readonly #connection: Connection;
  readonly #owner: FrameLinkOwner;
  readonly #host: OutputHost;
  readonly #reader: FrameReader;
  #isPaused = false;
  #isSocketPaused = false;
  #isReading = false;
  #isDeaf = false;
  #isClosing = false;

  constructor(connection: Connection, owner: FrameLinkOwner, parts: FrameLinkDependencies) {
    this.#connection = connection;
    this.#owner = owner;
    this.#host = parts.host;
    this.output = new Output(connection, parts.host);
    this.#reader = new FrameReader(parts.payloadBytesMax, parts.budget);
    this.receivedMs = parts.host.clock.now();
    connection.handler = this;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Closed, or on the way there by `close` or `destroy`. */
  get isClosing(): boolean {
    return this.#isClosing;
  }

  /** A frame has begun and its rest has not come; not so when it is us who do not read. */
  get isMidFrame(): boolean {
    return !this.#isPaused && !this.#isDeaf && this.#reader.isMidFrame;
  }

  /** Of the last frame whose header has come. */
  get lastType(): number {
    return this.#reader.type;
  }

  /** Copies the payload. All frames of one turn of the event loop leave in one write. */
  send(type: number, payload: Uint8Array): void {
    if (!this.#isClosing) writeFrame(this.output, type, payload, 0, payload.length);
  }

  /** No frame until `resume`. Those that wait when the connection closes are lost. */
  pause(): void {
    this.#isPaused = true;
    this.pauseSocket();
  }

  /** Takes no more bytes until `resume`; the frames in those that are here still come. */
  pauseSocket(): void {
    if (this.#isSocketPaused || this.#isClosing) return;
    this.#isSocketPaused = true;
    this.#connection.pause();
  }

  /** Frames that wait come from within this call. */
  resume(): void {
    if (!this.#isSocketPaused) return;
    this.#isPaused = false;
    this.receivedMs = this.#host.clock.now();
    this.#read();
    if (this.#isPaused) return;
    this.#isSocketPaused = false;
    this.#connection.resume();
  }

  /** Drops the bytes that come from now on; frames that wait still come. */
  stopListening(): void {
    this.#isDeaf = true;
  }

  /** Sends what waits, then closes this side. The other end's frames still come. */
  end(): void {
    this.output.end();
  }

  /** Sends what waits, drops what still comes, and cuts the connection off if the other end does not close it in time. */
  close(): void {
    if (this.#isClosing) return;
    this.#letGo();
    this.output.end();
    // Unread bytes would turn the end into a reset, which takes our last frames along.
    this.#connection.resume();
    linger(this, this.#host.clock);
  }

  /** Cuts it off. */
  destroy(error?: Error): void {
    this.#letGo();
    this.#connection.destroy(error);
  }

  onData(chunk: Buffer): void {
    if (this.#isDeaf) return;
    this.receivedMs = this.#host.clock.now();
    this.#reader.push(chunk);
    this.#read();
  }

  onWritable(): void {
    this.output.onWritable();
    this.#owner.onWritable();
  }

  onEnd(): void {
    this.#owner.onEnd();
  }

  onClose(error: Error | undefined): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#letGo();
    this.output.discard();
    this.#owner.onClose(error);
  }

  #letGo(): void {
    this.#isClosing = true;
    this.#isDeaf = true;
    this.#reader.release();
  }

  /** Not entered twice: an owner may pause and resume from inside. */
  #read(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    const reader = this.#reader;
    const owner = this.#owner;
    while (!this.#isPaused) {
      const found = reader.next();
      if (found === "frame") owner.onFrame(reader.type, reader.source, reader.start, reader.end);
      else if (found === "nothing") break;
      else if (found === "too long") owner.onTooLong(reader.type, reader.length);
      else {
        this.#isDeaf = true;
        owner.onNoMemory();
      }
    }
    this.#isReading = false;
  }
}
