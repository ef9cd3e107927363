// Frames of any program's own kind over one connection: `| type 4 B | length 4 B | payload |`, big-endian. Frames are read when
// somebody asks for them, and the other end is slowed down meanwhile; sending waits while the other end does not read. So
// neither direction holds more than a bounded number of bytes.

import { markHandled } from "../../base/async/mark-handled.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { toBytes } from "../../base/encoding/to-bytes.ts";
import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { Connection } from "../../io/net/network.ts";
import { FrameLink, type FrameLinkDependencies, type FrameLinkOwner } from "./frame-link.ts";
import { frameHeaderBytes } from "./frame-reader.ts";
import { hasRoom, maxOutputBytes } from "./output-room.ts";

export interface Frame {
  /** What the two programs agree on: 0 to 4,294,967,295. */
  readonly type: number;
  /** Stays as it is. A part of a larger buffer: copy it to keep a short one for long. */
  readonly payload: Buffer;
}

const maxType = 0xffff_ffff;
/** With more than this unread, the other end is held up. */
const maxUnreadBytes = 64 * 1024;

/** One end of a connection; both ends can do the same. Failures are StatusErrors. */
export class FrameConnection implements AsyncIterable<Frame>, AsyncDisposable {
  /** Of the other end: "address:port". */
  readonly remoteAddress: string;
  readonly #wire: Wire;

  /** @internal */
  constructor(connection: Connection, parts: FrameLinkDependencies) {
    this.remoteAddress = connection.remoteAddress;
    this.#wire = new Wire(connection, parts);
  }

  /**
   * Frames arrive in the order of these calls; a text is sent as UTF-8. Resolves when more may be sent: who does not wait for it is
   * refused with RESOURCE_EXHAUSTED in the end.
   */
  send(type: number, payload: Uint8Array | string): Promise<void> {
    try {
      return this.#wire.send(type, toBytes(payload, "Cannot send a frame"));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** The next frame; undefined when the other end has sent its last. Rejects when the connection is lost. One call at a time. */
  receive(): Promise<Frame | undefined> {
    return markHandled(this.#wire.receive());
  }

  /** All frames that come, until the other end has sent its last. Leaving the loop leaves the connection open. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Frame, void> {
    for (;;) {
      const frame = await this.#wire.receive();
      if (frame === undefined) return;
      yield frame;
    }
  }

  /** This was our last frame. The other end's may still be received. */
  end(): void {
    this.#wire.end();
  }

  /** Sends what is under way, drops what still comes, and resolves when the connection is gone. */
  close(): Promise<void> {
    return this.#wire.close();
  }

  /** Cuts it off. */
  destroy(): void {
    this.#wire.destroy();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Apart from the class above, so that programs can not call what the link calls. */
class Wire implements FrameLinkOwner {
  readonly #link: FrameLink;
  readonly #remoteAddress: string;
  readonly #maxPayloadBytes: number;
  readonly #readable = new Wakeup();
  readonly #writable = new Wakeup();
  readonly #closed = new Wakeup();
  /** From `#nextUnread` on. An error stands for a frame that can not be taken, and is the last. */
  #unread: (Frame | StatusError)[] = [];
  #nextUnread = 0;
  #unreadBytes = 0;
  /** We send no more. */
  #isEnding = false;
  /** The other end has sent its last, whole frame. */
  #hasEnded = false;
  #failure: StatusError | undefined;

  constructor(connection: Connection, parts: FrameLinkDependencies) {
    this.#remoteAddress = connection.remoteAddress;
    this.#maxPayloadBytes = parts.payloadBytesMax;
    this.#link = new FrameLink(connection, this, parts);
  }

  /** That the connection is over may be ignored, but not that a frame can not be sent. */
  send(type: number, payload: Uint8Array): Promise<void> {
    if (this.#failure !== undefined || this.#isEnding || this.#link.isClosing) {
      const ended = this.#unsent(Status.UNAVAILABLE, "the connection has ended");
      return markHandled(Promise.reject(this.#failure ?? ended));
    }
    const refusal = this.#refusalOf(type, payload);
    if (refusal !== undefined) return Promise.reject(refusal);
    this.#link.send(type, payload);
    return hasRoom(this.#link.output) ? Promise.resolve() : markHandled(this.#room());
  }

  #refusalOf(type: number, payload: Uint8Array): StatusError | undefined {
    const maxPayloadBytes = this.#maxPayloadBytes;
    if (!Number.isInteger(type) || type < 0 || type > maxType) {
      const text = `its type is ${type}; 0 to ${maxType} are possible`;
      return this.#unsent(Status.INVALID_ARGUMENT, text);
    }
    if (payload.length > maxPayloadBytes) {
      const sizes = `it has ${payload.length} bytes, at most ${maxPayloadBytes}`;
      return this.#unsent(Status.INVALID_ARGUMENT, `${sizes} are allowed (payloadBytesMax)`);
    }
    if (this.#link.output.pendingBytes < maxOutputBytes + maxPayloadBytes) return undefined;
    const text = "too many are on their way; wait for each call of send";
    return this.#unsent(Status.RESOURCE_EXHAUSTED, text);
  }

  async #room(): Promise<void> {
    await this.#writable.wait();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async receive(): Promise<Frame | undefined> {
    if (this.#readable.isAwaited) {
      const text = "Cannot receive a frame: another call waits for it already";
      throw new StatusError(Status.FAILED_PRECONDITION, text);
    }
    while (this.#nextUnread === this.#unread.length) {
      if (this.#hasEnded) return undefined;
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#link.isClosed) return undefined;
      this.#forgetUnread();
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
    this.#forgetUnread();
    this.#link.close();
    if (!this.#link.isClosed) await this.#closed.wait();
  }

  destroy(): void {
    this.#forgetUnread();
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
    const text = `A frame from ${this.#remoteAddress} is too long: ${sizes}. Perhaps the other end does not speak in frames`;
    this.#refuse(new StatusError(Status.INVALID_ARGUMENT, text));
  }

  onNoMemory(): void {
    this.#refuse(
      new StatusError(Status.RESOURCE_EXHAUSTED, "Too many frames have begun and not ended"),
    );
  }

  onWritable(): void {
    if (this.#link.output.pendingBytes < maxOutputBytes) this.#writable.wake();
  }

  onEnd(): void {
    if (this.#link.isMidFrame) this.#refuse(this.#lost("it ended within a frame"));
    this.#hasEnded = !this.#link.isPaused;
    this.#readable.wake();
  }

  onClose(error: Error | undefined): void {
    if (error !== undefined) this.#failure ??= this.#lost(error.message);
    this.#writable.wake();
    this.#readable.wake();
    this.#closed.wake();
  }

  /** The frames before it are still received; what comes behind is not worth to be read. */
  #refuse(error: StatusError): void {
    this.#link.pause();
    this.#unread.push(error);
    this.#readable.wake();
  }

  #forgetUnread(): void {
    this.#unread = [];
    this.#nextUnread = 0;
    this.#unreadBytes = 0;
  }

  #lost(why: string): StatusError {
    return new StatusError(
      Status.UNAVAILABLE,
      `The connection with ${this.#remoteAddress} was lost: ${why}`,
    );
  }

  #unsent(code: StatusCode, why: string): StatusError {
    return new StatusError(code, `Cannot send a frame to ${this.#remoteAddress}: ${why}`, {
      notExecuted: true,
    });
  }
}
