// The frames of calls on a link, for either end. Those that the socket has no room for wait here, as references and in
// their order, so that a caller knows which calls have never left; streams are told to hold back meanwhile.

import type { Connection } from "../../../io/net/network.ts";
import type { OutputHost } from "../../../io/net/output.ts";
import {
  FrameLink,
  type FrameLinkDependencies,
  type FrameLinkOwner,
} from "../../../rpc/frames/frame-link.ts";
import { FrameKind, maxCallId } from "./frames.ts";

export interface CallFramesOwner {
  /** The payload is never overwritten. */
  onFrame(kind: number, id: number, payload: Buffer): void;
  /** A frame was longer than allowed, and is skipped. */
  onTooLong(kind: number, id: number): void;
  /** `isBusy` is false again. */
  onDrain(): void;
  /** Once, however the connection ended. */
  onClose(error: Error | undefined): void;
}

interface WaitingFrame {
  readonly kind: FrameKind;
  readonly id: number;
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

const noBytes = Buffer.alloc(0);

export class CallFrames implements FrameLinkOwner {
  readonly link: FrameLink;
  sentMs: number;
  /** Frames that begin a call and have left for the socket. */
  callsWritten = 0;

  readonly #owner: CallFramesOwner;

  readonly #host: OutputHost;

  #waiting: WaitingFrame[] = [];
  #waitingBytes = 0;

  #isEnding = false;

  constructor(connection: Connection, owner: CallFramesOwner, parts: FrameLinkDependencies) {
    this.#owner = owner;
    this.#host = parts.host;
    this.link = new FrameLink(connection, this, parts);
    this.sentMs = this.link.receivedMs;
  }

  /** Who can wait with more output should. */
  get isBusy(): boolean {
    return this.#waiting.length > 0 || this.link.output.congested;
  }

  /** What the other end has not taken yet. */
  get pendingBytes(): number {
    return this.link.output.pendingBytes + this.#waitingBytes;
  }

  /** For how long the socket has taken nothing although there is something. */
  get stalledMs(): number {
    return this.link.output.writing ? this.#host.clock.now() - this.link.output.stalledSinceMs : 0;
  }

  /** Sends a frame whose payload is `head` and `body`, which must not change any more. */
  send(kind: FrameKind, id: number, head: Uint8Array = noBytes, body: Uint8Array = noBytes): void {
    if (this.link.isClosed) return;
    if (!this.isBusy) return this.#write(kind, id, head, body);
    this.#waiting.push({ kind, id, head, body });
    this.#waitingBytes += head.length + body.length;
  }

  /** Sends what waits, then closes this side. */
  end(): void {
    this.#isEnding = true;
    if (this.#waiting.length === 0) this.link.end();
  }

  onFrame(type: number, source: Buffer, start: number, end: number): void {
    this.#owner.onFrame(type >>> 24, type & maxCallId, source.subarray(start, end));
  }

  onTooLong(type: number): void {
    this.#owner.onTooLong(type >>> 24, type & maxCallId);
  }

  onNoMemory(): void {
    this.link.destroy(new Error("there is no room for more messages"));
  }

  onWritable(): void {
    let sent = 0;
    while (sent < this.#waiting.length && !this.link.output.congested) {
      const { kind, id, head, body } = this.#waiting[sent++] as WaitingFrame;
      this.#waitingBytes -= head.length + body.length;
      this.#write(kind, id, head, body);
    }
    if (sent > 0) this.#waiting = this.#waiting.slice(sent);
    if (this.isBusy) return;
    if (this.#isEnding) this.link.end();
    else this.#owner.onDrain();
  }

  onEnd(): void {
    this.link.end();
  }

  onClose(error: Error | undefined): void {
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#owner.onClose(error);
  }

  #write(kind: FrameKind, id: number, head: Uint8Array, body: Uint8Array): void {
    if (kind === FrameKind.call || kind === FrameKind.open) this.callsWritten++;
    this.sentMs = this.#host.clock.now();
    this.link.send((kind << 24) | id, body.length === 0 ? head : Buffer.concat([head, body]));
  }
}
