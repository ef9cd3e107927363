// One stream on a link, for either end: sends while the other end has room, and says how much room there is here.

import { readUint32, writeUint32 } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { tooLongError } from "../calls/call-error.ts";
import type { StreamCarrier, StreamSocket } from "../calls/stream-socket.ts";
import type { CallFrames } from "./call-frames.ts";
import { FrameKind, windowBytes } from "./frames.ts";

/** What a message takes of the window besides its bytes: many empty ones need memory, too. */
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
  /** Received and not given back to the sender yet. */
  #owedBytes = 0;
  /** What comes behind the last message. */
  #onSent: (() => void) | undefined;

  constructor(
    frames: CallFrames,
    id: number,
    socket: StreamSocket,
    options: { readonly messageBytesMax: number; readonly isCaller: boolean },
  ) {
    this.#frames = frames;
    this.#id = id;
    this.#socket = socket;
    this.#maxMessageBytes = options.messageBytesMax;
    this.#isCaller = options.isCaller;
  }

  write(body: Uint8Array): boolean {
    if (this.#queue.length > 0 || !this.#hasRoom) {
      this.#queue.push(body);
      return false;
    }
    this.#send(body);
    return this.#hasRoom;
  }

  /** A server's stream ends with its handler, who may still fail. */
  end(): void {
    if (this.#isCaller) this.finish(() => this.#frames.send(FrameKind.end, this.#id));
  }

  /** Calls back when everything written has been sent. */
  finish(onSent: () => void): void {
    if (this.#queue.length === 0) onSent();
    else this.#onSent = onSent;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#giveBack();
  }

  /** Throws a StatusError for a message that is too long or was not allowed yet. */
  onMessage(body: Buffer): void {
    if (body.length > this.#maxMessageBytes) throw tooLongError(this.#maxMessageBytes);
    if (this.#owedBytes > windowBytes) {
      throw new StatusError(Status.RESOURCE_EXHAUSTED, "the stream sends more than it may");
    }
    this.#owedBytes += body.length + messageCostBytes;
    this.#socket.onMessage(body);
    this.#giveBack();
  }

  onWindow(payload: Buffer): void {
    if (payload.length !== 4) return;
    this.#creditBytes = Math.min(this.#creditBytes + readUint32(payload, 0), windowBytes);
    this.onDrain();
  }

  /** The link or the other end has room again. */
  onDrain(): void {
    if (!this.#hasRoom) return;
    let sent = 0;
    while (sent < this.#queue.length && this.#hasRoom) this.#send(this.#queue[sent++] as Buffer);
    if (sent > 0) this.#queue = this.#queue.slice(sent);
    if (this.#queue.length > 0) return;
    const onSent = this.#onSent;
    this.#onSent = undefined;
    if (onSent !== undefined) onSent();
    else if (this.#hasRoom) this.#socket.onDrain();
  }

  get #hasRoom(): boolean {
    return this.#creditBytes > 0 && !this.#frames.isBusy;
  }

  #send(body: Uint8Array): void {
    this.#creditBytes -= body.length + messageCostBytes;
    this.#frames.send(FrameKind.message, this.#id, body);
  }

  #giveBack(): void {
    if (this.#isPaused || this.#owedBytes < windowBytes / 4) return;
    const payload = Buffer.allocUnsafe(4);
    writeUint32(payload, 0, this.#owedBytes);
    this.#owedBytes = 0;
    this.#frames.send(FrameKind.window, this.#id, payload);
  }
}
