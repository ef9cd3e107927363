// The framing layer of one connection, for clients and servers. `FrameLink` parses incoming frames,
// batches outgoing frames, applies backpressure on request, and closes gracefully so that the last
// frames arrive.
//
// It does not interpret frames. Its owner does: `FrameConnection`, the native protocol in
// ../native, or micro's framed transport.

import type { ByteBudget } from "../../base/limits/byte-budget.ts";
import { linger } from "../../io/net/linger.ts";
import type { Connection, ConnectionHandler } from "../../io/net/network.ts";
import { Output, type OutputHost } from "../../io/net/output.ts";
import { FrameReader } from "./frame-reader.ts";
import { writeFrame } from "./write-frame.ts";

export interface FrameLinkOwner {
  /** Called for each frame. The payload is source[start, end) and is never overwritten. */
  onFrame(type: number, source: Buffer, start: number, end: number): void;
  /**
   * Called for a frame over the size limit. Its payload is skipped, and later frames are delivered
   * as usual.
   */
  onTooLong(type: number, length: number): void;
  /**
   * Called when an incomplete frame does not fit the memory budget. The link reads nothing more,
   * and the owner must close it.
   */
  onNoMemory(): void;
  /** Called when a socket write that could not complete immediately has completed. */
  onWritable(): void;
  /** Called when the peer has finished sending. A paused link may still hold undelivered frames. */
  onEnd(): void;
  /** Called once, after all other callbacks. `error` is undefined after a graceful close. */
  onClose(error: Error | undefined): void;
}

/** Resources that links share, and the frame size limit. */
export interface FrameLinkDependencies {
  readonly host: OutputHost;
  /** Memory budget for incomplete frames. */
  readonly budget: ByteBudget;
  readonly maxPayloadBytes: number;
}

export class FrameLink implements ConnectionHandler {
  /**
   * The output buffer. The owner may write frames directly into it, and is responsible for limiting
   * its size.
   */
  readonly output: Output;
  isClosed = false;
  /** The time when bytes last arrived or reading last resumed. */
  receivedMs: number;
  readonly #connection: Connection;
  readonly #owner: FrameLinkOwner;
  readonly #host: OutputHost;
  readonly #reader: FrameReader;
  #isPaused = false;
  #isSocketPaused = false;
  #isReading = false;
  #discardsInput = false;
  #isClosing = false;

  constructor(connection: Connection, owner: FrameLinkOwner, dependencies: FrameLinkDependencies) {
    this.#connection = connection;
    this.#owner = owner;
    this.#host = dependencies.host;
    this.output = new Output(connection, dependencies.host);
    this.#reader = new FrameReader(dependencies.maxPayloadBytes, dependencies.budget);
    this.receivedMs = dependencies.host.clock.now();
    connection.handler = this;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** True if the link is closed, or `close` or `destroy` has been called. */
  get isClosing(): boolean {
    return this.#isClosing;
  }

  /**
   * True if the link is waiting for the rest of a frame. It is false while the link itself is not
   * reading.
   */
  get isMidFrame(): boolean {
    return !this.#isPaused && !this.#discardsInput && this.#reader.isMidFrame;
  }

  /** The type of the last frame whose header has arrived. */
  get lastType(): number {
    return this.#reader.type;
  }

  /** Sends a frame, copying the payload. All frames of one event loop turn go out in one write. */
  send(type: number, payload: Uint8Array): void {
    if (!this.#isClosing) writeFrame(this.output, type, payload, 0, payload.length);
  }

  /**
   * Stops delivering frames until `resume`. Undelivered frames are lost if the connection closes.
   */
  pause(): void {
    this.#isPaused = true;
    this.pauseSocket();
  }

  /**
   * Stops reading from the socket until `resume`. Frames that were already read are still
   * delivered.
   */
  pauseSocket(): void {
    if (this.#isSocketPaused || this.#isClosing) return;
    this.#isSocketPaused = true;
    this.#connection.pause();
  }

  /** Resumes reading. Buffered frames are delivered synchronously. */
  resume(): void {
    if (!this.#isSocketPaused) return;
    this.#isPaused = false;
    this.receivedMs = this.#host.clock.now();
    this.#read();
    if (this.#isPaused) return;
    this.#isSocketPaused = false;
    this.#connection.resume();
  }

  /** Discards all bytes that arrive from now on. Buffered frames are still delivered. */
  discardInput(): void {
    this.#discardsInput = true;
  }

  /**
   * Flushes pending output and half-closes the connection. The peer's frames are still delivered.
   */
  end(): void {
    this.output.end();
  }

  /**
   * Flushes pending output and discards further input. Destroys the connection if the peer does not
   * close it in time.
   */
  close(): void {
    if (this.#isClosing) return;
    this.#beginClosing();
    this.output.end();
    // Closing with unread bytes would send a TCP reset, which can discard our last frames.
    this.#connection.resume();
    linger(this, this.#host.clock);
  }

  /** Closes the connection immediately. */
  destroy(error?: Error): void {
    this.#beginClosing();
    this.#connection.destroy(error);
  }

  onData(chunk: Buffer): void {
    if (this.#discardsInput) return;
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
    this.#beginClosing();
    this.output.discard();
    this.#owner.onClose(error);
  }

  #beginClosing(): void {
    this.#isClosing = true;
    this.#discardsInput = true;
    this.#reader.release();
  }

  /**
   * Delivers buffered frames. It guards against reentry because the owner may pause and resume from
   * a callback.
   */
  #read(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    const reader = this.#reader;
    const owner = this.#owner;
    while (!this.#isPaused) {
      const result = reader.next();
      if (result === "frame") owner.onFrame(reader.type, reader.source, reader.start, reader.end);
      else if (result === "nothing") break;
      else if (result === "too long") owner.onTooLong(reader.type, reader.length);
      else {
        this.#discardsInput = true;
        owner.onNoMemory();
      }
    }
    this.#isReading = false;
  }
}

/**
 * Once this much output is pending, the server stops reading from the client and defers large
 * replies. A small request can have a large reply, and a server may read thousands of requests
 * before it answers the first.
 */
export const maxOutputBytes = 1024 * 1024;

/**
 * Returns whether the output is below the limit. If it is not, the caller must wait for it to
 * drain.
 */
export function hasCapacity(output: Output): boolean {
  if (output.pendingBytes < maxOutputBytes) return true;
  // The socket may accept the buffered bytes immediately. If it does not, a write is now in flight,
  // and its completion triggers `onWritable`.
  output.flush();
  return output.pendingBytes < maxOutputBytes;
}
