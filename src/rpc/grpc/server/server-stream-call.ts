// One streaming call on the server. Requests go to a handler, and `write` signals backpressure for
// responses. While the call is paused, no messages are read and no flow-control credit is returned,
// so the client can send at most one receive window ahead.

import { Status, type StatusCode } from "../../../base/status.ts";
import { ErrorCode, type HeaderList, type Http2Stream } from "../../http2/types.ts";
import { failureOf, tooLargeToSend } from "../failure.ts";
import { MessageReader, writeFrameHeader } from "../message-reader.ts";
import { Metadata, type MetadataLike } from "../metadata.ts";
import type { RawStreamCall, RawStreamHandler, RawStreamOpener } from "../server-types.ts";
import type { CallHead, RegisteredMethod } from "./method-table.ts";
import { ServerCallBase, type ServerCore } from "./server-call.ts";

export class ServerStreamCall extends ServerCallBase implements RawStreamCall {
  #handler: RawStreamHandler | undefined;
  readonly #reader: MessageReader;
  /** The single request of a server-streaming call. It is delivered when the client half-closes. */
  #single: Buffer | undefined;
  #skipsContext = false;
  #paused = false;
  #reading = false;
  #inputEnded = false;
  #halfCloseDelivered = false;
  /** True if `write` returned false and `onDrain` has not been called since. */
  #needsDrain = false;

  constructor(core: ServerCore, stream: Http2Stream, head: CallHead) {
    super(core, stream, head);
    this.#reader = new MessageReader(core.maxReceiveMessageBytes, core.budget);
  }

  /**
   * Creates the handler. This is separate from the constructor so that interceptors can run first.
   */
  open(): void {
    this.inContext(this.#open, this);
  }

  #open(): void {
    const method = this.head.method as RegisteredMethod;
    try {
      const handler = (method.stream as RawStreamOpener)(this);
      if (this.isOpen && (typeof handler !== "object" || handler instanceof Promise)) {
        this.guard(handler);
        throw new TypeError("A stream opener must return its handler synchronously, not a promise");
      }
      this.#handler = handler;
      this.#skipsContext = handler?.skipsContext === true;
    } catch (error) {
      this.failWith(error);
    }
  }

  override onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (endStream) this.#inputEnded = true;
    if (!this.isOpen) return;
    this.#reader.push(source, start, end);
    this.#read();
  }

  override onTrailers(_headers: HeaderList): void {
    this.onNoInput();
  }

  /** Handles the client's half-close. */
  onNoInput(): void {
    this.#inputEnded = true;
    if (this.isOpen) this.#read();
  }

  override onWritable(): void {
    if (!this.#needsDrain || !this.isOpen) return;
    this.#needsDrain = false;
    this.inContext(this.#notifyDrain, this);
  }

  #notifyDrain(): void {
    try {
      this.guard(this.#handler?.onDrain());
    } catch (error) {
      this.failWith(error);
    }
  }

  get bufferedBytes(): number {
    return this.stream.bufferedBytes;
  }

  write(source: Uint8Array, start: number, end: number): boolean {
    if (!this.isOpen) return true;
    if (!this.#checkLength(end - start)) return true;
    this.flushHeaders();
    this.sendMessage(source, start, end);
    return this.#afterWrite();
  }

  writeParts(parts: readonly Uint8Array[]): boolean {
    if (!this.isOpen) return true;
    let length = 0;
    for (const part of parts) length += part.length;
    if (!this.#checkLength(length)) return true;
    this.flushHeaders();
    const frame = Buffer.allocUnsafe(5 + length);
    let offset = 5;
    for (const part of parts) {
      frame.set(part, offset);
      offset += part.length;
    }
    if (this.responseEncoding !== "identity" && this.compress) {
      this.sendMessage(frame, 5, frame.length);
    } else {
      writeFrameHeader(frame, false, length);
      this.countSent(1, length);
      this.stream.sendData(frame, 0, frame.length, false);
    }
    return this.#afterWrite();
  }

  writeFramed(source: Uint8Array, start: number, end: number, messages: number): boolean {
    if (!this.isOpen) return true;
    this.flushHeaders();
    this.countSent(messages, end - start - 5 * messages);
    this.stream.sendData(source, start, end, false);
    return this.#afterWrite();
  }

  end(code: StatusCode, message: string, trailers?: MetadataLike): void {
    const own = trailers && Metadata.from(trailers);
    this.tap?.onAnswer(code, message);
    if (!this.beginAnswer(code, message)) return;
    this.#reader.release();
    this.#single = undefined;
    this.sendStatus(code, message, own);
  }

  abort(reason: string): void {
    this.tap?.onAnswer(Status.INTERNAL, reason);
    if (!this.beginAnswer(Status.INTERNAL, reason)) return;
    this.#reader.release();
    this.stream.reset(ErrorCode.INTERNAL_ERROR);
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    if (this.isOpen) this.#read();
  }

  protected override onCancelled(): void {
    this.#reader.release();
    this.#single = undefined;
    try {
      this.guard(this.#handler?.onCancel());
    } catch (error) {
      this.failUnexpected(error);
    }
  }

  /**
   * Delivers complete messages unless the call is paused. It guards against reentry, because a
   * handler may call `resume`.
   */
  #read(): void {
    if (this.#reading || this.#handler === undefined) return;
    if (this.core.sharesContext || this.#skipsContext) this.#deliver();
    else this.inContext(this.#deliver, this);
    if (this.isOpen) this.stream.consume(this.#reader.takeCredit());
  }

  #deliver(): void {
    this.#reading = true;
    try {
      while (this.isOpen && !this.#paused && this.#reader.next()) this.#onMessage();
      if (this.isOpen) this.#afterRead();
    } catch (error) {
      if (this.#skipsContext) this.inContext(this.failWith, this, error);
      else this.failWith(error);
    } finally {
      this.#reading = false;
    }
  }

  #onMessage(): void {
    const reader = this.#reader;
    let { message, start, end } = reader;
    this.messageCompressed = reader.compressed;
    if (reader.compressed) {
      const decompressed = this.decompress(message, start, end);
      if (decompressed === undefined) return;
      message = decompressed;
      start = 0;
      end = decompressed.length;
    }
    if (this.method.kind !== "server-stream") {
      this.countReceived(message, start, end);
      this.guard(this.#handler?.onMessage(message, start, end));
    } else if (this.#single === undefined) {
      this.#single = Buffer.from(message.subarray(start, end));
      if (!this.#inputEnded) this.beginWaiting(this.#single);
    } else {
      const text = "received more than one request message";
      this.failCall(failureOf(Status.UNIMPLEMENTED, text, { kind: "second-request" }));
    }
  }

  #afterRead(): void {
    const reader = this.#reader;
    if (reader.failure !== undefined) {
      this.failCall(reader.failure);
      return;
    }
    if (!this.#inputEnded || this.#paused || this.#halfCloseDelivered) return;
    if (reader.isMidMessage) {
      this.failCall(failureOf(Status.INTERNAL, "unexpected EOF in a request message"));
      return;
    }
    this.#halfCloseDelivered = true;
    if (this.method.kind === "server-stream") this.#deliverSingle();
    if (this.isOpen) this.guard(this.#handler?.onHalfClose());
  }

  #deliverSingle(): void {
    const message = this.#single;
    this.#single = undefined;
    if (message === undefined) {
      const text = "received no request message";
      this.failCall(failureOf(Status.UNIMPLEMENTED, text, { kind: "no-request" }));
      return;
    }
    this.endWaiting();
    this.countReceived(message, 0, message.length);
    this.guard(this.#handler?.onMessage(message, 0, message.length));
  }

  #checkLength(length: number): boolean {
    const limit = this.core.maxSendMessageBytes;
    if (length <= limit) return true;
    this.failCall(tooLargeToSend(length, limit));
    return false;
  }

  #afterWrite(): boolean {
    if (this.stream.bufferedBytes <= this.core.streamHighWaterBytes) return true;
    this.#needsDrain = true;
    return false;
  }
}
