// One stream of a framed connection, with credit-based flow control in both directions.

import { readUint32, writeUint32 } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { tooLongError } from "../calls/call-error.ts";
import type { StreamCarrier, StreamSocket } from "../calls/stream-socket.ts";
import type { CallFrames } from "./call-frames.ts";
import { FrameKind, windowBytes } from "./frames.ts";

/** The window cost of a message in addition to its bytes, because empty messages use memory too. */
const messageCostBytes = 64;

export class FramedStream implements StreamCarrier {
  readonly #frames: CallFrames;
  readonly #id: number;
  readonly #socket: StreamSocket;
  readonly #maxMessageBytes: number;
  readonly #isCaller: boolean;
  #creditBytes = windowBytes;
  #queue: Uint8Array[] = [];
  #isPaused = false;
  /** Bytes received but not yet returned to the sender as credit. */
  #owedBytes = 0;
  /** Called after the last queued message is sent. */
  #onSent: (() => void) | undefined;

  constructor(
    frames: CallFrames,
    id: number,
    socket: StreamSocket,
    options: { readonly maxMessageBytes: number; readonly isCaller: boolean },
  ) {
    this.#frames = frames;
    this.#id = id;
    this.#socket = socket;
    this.#maxMessageBytes = options.maxMessageBytes;
    this.#isCaller = options.isCaller;
  }

  write(body: Uint8Array): boolean {
    if (this.#queue.length > 0 || !this.#canSend) {
      this.#queue.push(body);
      return false;
    }
    this.#send(body);
    return this.#canSend;
  }

  /**
   * Half-closes a client's stream. A server's stream ends only when its handler returns, because
   * the handler may still fail.
   */
  end(): void {
    if (this.#isCaller) this.finish(() => this.#frames.send(FrameKind.end, this.#id));
  }

  /** Calls `onSent` once all written messages have been sent. */
  finish(onSent: () => void): void {
    if (this.#queue.length === 0) onSent();
    else this.#onSent = onSent;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#returnCredit();
  }

  /**
   * Delivers a message. Throws a StatusError if it is too long or exceeds the flow-control window.
   */
  onMessage(body: Buffer): void {
    if (body.length > this.#maxMessageBytes) throw tooLongError(this.#maxMessageBytes);
    if (this.#owedBytes > windowBytes) {
      throw new StatusError(
        Status.RESOURCE_EXHAUSTED,
        "the stream exceeded its flow-control window",
      );
    }
    this.#owedBytes += body.length + messageCostBytes;
    this.#socket.onMessage(body);
    this.#returnCredit();
  }

  onWindow(payload: Buffer): void {
    if (payload.length !== 4) return;
    this.#creditBytes = Math.min(this.#creditBytes + readUint32(payload, 0), windowBytes);
    this.onDrain();
  }

  /** Sends queued messages after the link drains or the peer grants credit. */
  onDrain(): void {
    if (!this.#canSend) return;
    let sent = 0;
    while (sent < this.#queue.length && this.#canSend) this.#send(this.#queue[sent++] as Buffer);
    if (sent > 0) this.#queue = this.#queue.slice(sent);
    if (this.#queue.length > 0) return;
    const onSent = this.#onSent;
    this.#onSent = undefined;
    if (onSent !== undefined) onSent();
    else if (this.#canSend) this.#socket.onDrain();
  }

  get #canSend(): boolean {
    return this.#creditBytes > 0 && !this.#frames.isBusy;
  }

  #send(body: Uint8Array): void {
    this.#creditBytes -= body.length + messageCostBytes;
    this.#frames.send(FrameKind.message, this.#id, body);
  }

  #returnCredit(): void {
    if (this.#isPaused || this.#owedBytes < windowBytes / 4) return;
    const payload = Buffer.allocUnsafe(4);
    writeUint32(payload, 0, this.#owedBytes);
    this.#owedBytes = 0;
    this.#frames.send(FrameKind.window, this.#id, payload);
  }
}
