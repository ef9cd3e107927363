// The public connection type of `portal-kv/frames`. It sends and receives application-defined
// frames in the format `| type 4 B | length 4 B | payload |`, big-endian.
//
// Both directions apply backpressure, so memory use is bounded. The socket is paused while the
// application does not receive frames, and `send` waits while the peer does not read.

import { markHandled } from "../../base/async/mark-handled.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { toBytes } from "../../base/encoding/to-bytes.ts";
import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { Connection } from "../../io/net/network.ts";
import {
  FrameLink,
  type FrameLinkDependencies,
  type FrameLinkOwner,
  hasCapacity,
  maxOutputBytes,
} from "./frame-link.ts";
import { frameHeaderBytes } from "./frame-reader.ts";

/** A received frame. */
export interface Frame {
  /** Application-defined frame type, from 0 to 4,294,967,295. */
  readonly type: number;
  /**
   * The frame's bytes, which are never overwritten. The payload is a slice of a larger buffer, so
   * copy a short payload if you keep it for a long time.
   */
  readonly payload: Buffer;
}

const maxType = 0xffff_ffff;
/** The socket is paused when more than this many received bytes are unread. */
const maxUnreadBytes = 64 * 1024;

/**
 * One end of a framed connection. Clients and servers use the same API. All failures are
 * `StatusError`s.
 */
export class FrameConnection implements AsyncIterable<Frame>, AsyncDisposable {
  /** The peer's address, as "address:port". */
  readonly remoteAddress: string;
  readonly #stream: FrameStream;

  /** @internal */
  constructor(connection: Connection, dependencies: FrameLinkDependencies) {
    this.remoteAddress = connection.remoteAddress;
    this.#stream = new FrameStream(connection, dependencies);
  }

  /**
   * Sends a frame. Frames arrive in the order of the calls, and a string is encoded as UTF-8.
   *
   * Resolves when the connection can accept more data. If the caller keeps sending without waiting,
   * `send` eventually rejects with RESOURCE_EXHAUSTED.
   */
  send(type: number, payload: Uint8Array | string): Promise<void> {
    try {
      return this.#stream.send(type, toBytes(payload, "Cannot send a frame"));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Resolves with the next frame, or with undefined once the peer has finished sending. Rejects if
   * the connection is lost. Only one call may be pending at a time.
   */
  receive(): Promise<Frame | undefined> {
    return markHandled(this.#stream.receive());
  }

  /**
   * Yields received frames until the peer finishes sending. Leaving the loop does not close the
   * connection.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Frame, void> {
    for (;;) {
      const frame = await this.#stream.receive();
      if (frame === undefined) return;
      yield frame;
    }
  }

  /** Finishes sending. Frames from the peer can still be received. */
  end(): void {
    this.#stream.end();
  }

  /**
   * Flushes pending frames, discards further input, and resolves once the connection has closed.
   */
  close(): Promise<void> {
    return this.#stream.close();
  }

  /** Closes the connection immediately, without flushing pending frames. */
  destroy(): void {
    this.#stream.destroy();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Implements `FrameConnection`. It is a separate class so that the link's callbacks are not part of
 * the public API.
 */
class FrameStream implements FrameLinkOwner {
  readonly #link: FrameLink;
  readonly #remoteAddress: string;
  readonly #maxPayloadBytes: number;
  readonly #readable = new Wakeup();
  readonly #writable = new Wakeup();
  readonly #closed = new Wakeup();
  /**
   * Received frames. Those from index `#nextUnread` on are unread. An error represents a rejected
   * frame and is always the last entry.
   */
  #unread: (Frame | StatusError)[] = [];
  #nextUnread = 0;
  #unreadBytes = 0;
  /** True once this side has finished sending. */
  #isEnding = false;
  /** True once the peer has finished sending, at a frame boundary. */
  #hasEnded = false;
  #failure: StatusError | undefined;

  constructor(connection: Connection, dependencies: FrameLinkDependencies) {
    this.#remoteAddress = connection.remoteAddress;
    this.#maxPayloadBytes = dependencies.maxPayloadBytes;
    this.#link = new FrameLink(connection, this, dependencies);
  }

  /**
   * Sends a frame. A rejection caused by a closed connection is marked as handled, so callers may
   * ignore it. A rejection of the frame itself is not.
   */
  send(type: number, payload: Uint8Array): Promise<void> {
    if (this.#failure !== undefined || this.#isEnding || this.#link.isClosing) {
      const ended = this.#sendError(Status.UNAVAILABLE, "the connection has ended");
      return markHandled(Promise.reject(this.#failure ?? ended));
    }
    const error = this.#checkFrame(type, payload);
    if (error !== undefined) return Promise.reject(error);
    this.#link.send(type, payload);
    return hasCapacity(this.#link.output)
      ? Promise.resolve()
      : markHandled(this.#waitUntilWritable());
  }

  #checkFrame(type: number, payload: Uint8Array): StatusError | undefined {
    const maxPayloadBytes = this.#maxPayloadBytes;
    if (!Number.isInteger(type) || type < 0 || type > maxType) {
      const text = `invalid type ${type}; use an integer from 0 to ${maxType}`;
      return this.#sendError(Status.INVALID_ARGUMENT, text);
    }
    if (payload.length > maxPayloadBytes) {
      const sizes = `the payload has ${payload.length} bytes, but at most ${maxPayloadBytes}`;
      return this.#sendError(Status.INVALID_ARGUMENT, `${sizes} are allowed (payloadBytesMax)`);
    }
    if (this.#link.output.pendingBytes < maxOutputBytes + maxPayloadBytes) return undefined;
    const text = "the send buffer is full; wait for each call of send";
    return this.#sendError(Status.RESOURCE_EXHAUSTED, text);
  }

  async #waitUntilWritable(): Promise<void> {
    await this.#writable.wait();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async receive(): Promise<Frame | undefined> {
    if (this.#readable.isAwaited) {
      const text = "Cannot receive a frame: another receive() call is already pending";
      throw new StatusError(Status.FAILED_PRECONDITION, text);
    }
    while (this.#nextUnread === this.#unread.length) {
      if (this.#hasEnded) return undefined;
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#link.isClosed) return undefined;
      this.#discardUnread();
      this.#link.resume();
      await this.#readable.wait();
    }
    const next = this.#unread[this.#nextUnread++] as Frame | StatusError;
    if (!(next instanceof StatusError)) return next;
    this.#failure = next;
    this.destroy();
    throw next;
  }

  end(): void {
    this.#isEnding = true;
    this.#link.end();
  }

  async close(): Promise<void> {
    this.#discardUnread();
    this.#link.close();
    if (!this.#link.isClosed) await this.#closed.wait();
  }

  destroy(): void {
    this.#discardUnread();
    this.#link.destroy();
  }

  onFrame(type: number, source: Buffer, start: number, end: number): void {
    this.#unread.push({ type, payload: source.subarray(start, end) });
    if (this.#unreadBytes > maxUnreadBytes) this.#link.pauseSocket();
    this.#unreadBytes += frameHeaderBytes + end - start;
    this.#readable.wake();
  }

  onTooLong(_type: number, length: number): void {
    const sizes = `${length} bytes, at most ${this.#maxPayloadBytes} are allowed`;
    const text = `A frame from ${this.#remoteAddress} is too long: ${sizes}. The peer may be using a different protocol`;
    this.#queueError(new StatusError(Status.INVALID_ARGUMENT, text));
  }

  onNoMemory(): void {
    this.#queueError(
      new StatusError(
        Status.RESOURCE_EXHAUSTED,
        "Cannot receive a frame: incomplete frames have reached the memory limit",
      ),
    );
  }

  onWritable(): void {
    if (this.#link.output.pendingBytes < maxOutputBytes) this.#writable.wake();
  }

  onEnd(): void {
    if (this.#link.isMidFrame)
      this.#queueError(this.#lostError("it ended in the middle of a frame"));
    this.#hasEnded = !this.#link.isPaused;
    this.#readable.wake();
  }

  onClose(error: Error | undefined): void {
    if (error !== undefined) this.#failure ??= this.#lostError(error.message);
    this.#writable.wake();
    this.#readable.wake();
    this.#closed.wake();
  }

  /** Queues an error after the frames received so far, and stops reading. */
  #queueError(error: StatusError): void {
    this.#link.pause();
    this.#unread.push(error);
    this.#readable.wake();
  }

  #discardUnread(): void {
    this.#unread = [];
    this.#nextUnread = 0;
    this.#unreadBytes = 0;
  }

  #lostError(reason: string): StatusError {
    return new StatusError(
      Status.UNAVAILABLE,
      `The connection with ${this.#remoteAddress} was lost: ${reason}`,
    );
  }

  #sendError(code: StatusCode, reason: string): StatusError {
    return new StatusError(code, `Cannot send a frame to ${this.#remoteAddress}: ${reason}`, {
      notExecuted: true,
    });
  }
}
