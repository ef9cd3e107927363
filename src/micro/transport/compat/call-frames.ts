// Sends and receives the frames of calls, on either side of a connection. While the socket is
// congested, frames are queued by reference and in order. This lets a client know which calls were
// never written. Streams are paused in the meantime.

import type { Connection } from "../../../io/net/network.ts";
import type { OutputHost } from "../../../io/net/output.ts";
import {
  FrameLink,
  type FrameLinkDependencies,
  type FrameLinkOwner,
} from "../../../rpc/frames/frame-link.ts";
import { FrameKind, maxCallId } from "./frames.ts";

export interface CallFramesOwner {
  /** Receives a frame. The payload is never overwritten, so it may be retained. */
  onFrame(kind: number, id: number, payload: Buffer): void;
  /** Reports that an oversized frame is being skipped. */
  onTooLong(kind: number, id: number): void;
  /** Called when `isBusy` becomes false. */
  onDrain(): void;
  /** Called once when the connection closes, for any reason. */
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
  /** Number of call and open frames written to the socket. */
  callsWritten = 0;

  readonly #owner: CallFramesOwner;

  readonly #host: OutputHost;

  #waiting: WaitingFrame[] = [];
  #waitingBytes = 0;

  #isEnding = false;

  constructor(connection: Connection, owner: CallFramesOwner, dependencies: FrameLinkDependencies) {
    this.#owner = owner;
    this.#host = dependencies.host;
    this.link = new FrameLink(connection, this, dependencies);
    this.sentMs = this.link.receivedMs;
  }

  /** Whether senders should hold back further output. */
  get isBusy(): boolean {
    return this.#waiting.length > 0 || this.link.output.congested;
  }

  /** Number of bytes queued for the peer. */
  get pendingBytes(): number {
    return this.link.output.pendingBytes + this.#waitingBytes;
  }

  /** How long a pending write has made no progress. */
  get stalledMs(): number {
    return this.link.output.writing ? this.#host.clock.now() - this.link.output.stalledSinceMs : 0;
  }

  /**
   * Sends a frame whose payload is `head` followed by `body`. The caller must not modify them
   * afterwards.
   */
  send(kind: FrameKind, id: number, head: Uint8Array = noBytes, body: Uint8Array = noBytes): void {
    if (this.link.isClosed) return;
    if (!this.isBusy) return this.#write(kind, id, head, body);
    this.#waiting.push({ kind, id, head, body });
    this.#waitingBytes += head.length + body.length;
  }

  /** Flushes the queued frames and then half-closes the connection. */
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
    this.link.destroy(new Error("the memory budget for incoming messages is exhausted"));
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
