// One connection that carries frames, for either end. Frames that the socket has no room for wait here, as references and
// in their order; those who send on streams are told to hold back meanwhile.

import type { ByteBudget } from "../../../base/byte-budget.ts";
import { writeUint32 } from "../../../base/bytes.ts";
import { FrameReader, frameHeaderBytes } from "../../../frames/frame-reader.ts";
import type { Connection, ConnectionHandler } from "../../../io/network.ts";
import { Output, type OutputHost } from "../../../io/output.ts";
import { callIdMax, FrameKind } from "./frames.ts";

export interface LinkOwner {
  /** The payload is never overwritten. */
  onFrame(kind: number, id: number, payload: Buffer): void;
  /** A frame was longer than allowed, and is skipped. */
  onTooLong(kind: number, id: number): void;
  /** `isBusy` is false again. */
  onDrain(): void;
  /** Once, however the connection ended. */
  onClose(error: Error | undefined): void;
}

export interface LinkOptions {
  readonly payloadBytesMax: number;
  /** For unfinished frames. */
  readonly budget: ByteBudget;
}

interface WaitingFrame {
  readonly kind: FrameKind;
  readonly id: number;
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

const noBytes = Buffer.alloc(0);

export class FramedLink implements ConnectionHandler {
  isClosed = false;
  /** When the last bytes came, and when something was last sent. */
  receivedMs: number;
  sentMs: number;
  /** Frames that begin a call and have left for the socket. */
  callsWritten = 0;
  readonly output: Output;
  readonly #owner: LinkOwner;
  readonly #connection: Connection;
  readonly #host: OutputHost;
  readonly #reader: FrameReader;
  #waiting: WaitingFrame[] = [];
  #waitingBytes = 0;
  #isPaused = false;
  #isReading = false;
  #isEnding = false;

  constructor(connection: Connection, owner: LinkOwner, host: OutputHost, options: LinkOptions) {
    this.#owner = owner;
    this.#connection = connection;
    this.#host = host;
    this.output = new Output(connection, host);
    this.#reader = new FrameReader(options.payloadBytesMax, options.budget);
    this.receivedMs = this.sentMs = host.clock.now();
    connection.handler = this;
  }

  /** Who can wait with more output should. */
  get isBusy(): boolean {
    return this.#waiting.length > 0 || this.output.congested;
  }

  /** What the other end has not taken yet. */
  get pendingBytes(): number {
    return this.output.pendingBytes + this.#waitingBytes;
  }

  /** For how long the socket has taken nothing although there is something. */
  get stalledMs(): number {
    return this.output.writing ? this.#host.clock.now() - this.output.stalledSinceMs : 0;
  }

  get isMidFrame(): boolean {
    return !this.#isPaused && this.#reader.isMidFrame;
  }

  /** Sends a frame whose payload is `head` and `body`, which must not change any more. */
  send(kind: FrameKind, id: number, head: Uint8Array = noBytes, body: Uint8Array = noBytes): void {
    if (this.isClosed) return;
    if (!this.isBusy) return this.#write(kind, id, head, body);
    this.#waiting.push({ kind, id, head, body });
    this.#waitingBytes += head.length + body.length;
  }

  /** Hands what was gathered to the socket. What is pending then is told by `onDrain` once it is taken. */
  flush(): void {
    this.output.flush();
  }

  /** Reads nothing for now. */
  pause(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#connection.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.receivedMs = this.#host.clock.now();
    this.#read();
    if (!this.#isPaused && !this.isClosed) this.#connection.resume();
  }

  /** Sends what waits, then closes this side. */
  end(): void {
    this.#isEnding = true;
    if (this.#waiting.length === 0) this.output.end();
  }

  destroy(error?: Error): void {
    this.#connection.destroy(error);
  }

  onData(chunk: Buffer): void {
    this.receivedMs = this.#host.clock.now();
    this.#reader.push(chunk);
    this.#read();
  }

  onWritable(): void {
    this.output.onWritable();
    let sent = 0;
    while (sent < this.#waiting.length && !this.output.congested) {
      const { kind, id, head, body } = this.#waiting[sent++] as WaitingFrame;
      this.#waitingBytes -= head.length + body.length;
      this.#write(kind, id, head, body);
    }
    if (sent > 0) this.#waiting = this.#waiting.slice(sent);
    if (this.isBusy) return;
    if (this.#isEnding) this.output.end();
    else this.#owner.onDrain();
  }

  onEnd(): void {
    this.output.end();
  }

  onClose(error: Error | undefined): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.output.discard();
    this.#reader.release();
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#owner.onClose(error);
  }

  #write(kind: FrameKind, id: number, head: Uint8Array, body: Uint8Array): void {
    if (kind === FrameKind.call || kind === FrameKind.open) this.callsWritten++;
    this.sentMs = this.#host.clock.now();
    const output = this.output;
    const length = head.length + body.length;
    let at = output.reserve(frameHeaderBytes + length);
    const { bytes } = output;
    at = writeUint32(bytes, at, (kind << 24) | id);
    at = writeUint32(bytes, at, length);
    bytes.set(head, at);
    bytes.set(body, at + head.length);
    output.length = at + length;
  }

  /** Not entered twice: an owner may pause and resume from inside. */
  #read(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    const reader = this.#reader;
    while (!this.#isPaused && !this.isClosed) {
      const found = reader.next();
      const kind = reader.type >>> 24;
      const id = reader.type & callIdMax;
      if (found === "frame") {
        this.#owner.onFrame(kind, id, reader.source.subarray(reader.start, reader.end));
      } else if (found === "too long") this.#owner.onTooLong(kind, id);
      else {
        if (found === "no memory") this.destroy(new Error("there is no room for more messages"));
        break;
      }
    }
    this.#isReading = false;
  }
}
