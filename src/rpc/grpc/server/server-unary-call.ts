// One unary call on the server. The typical request is one uncompressed message in a single DATA
// chunk that ends the stream. It reaches the handler without a copy or a further allocation.

import { readUint32 } from "../../../base/bytes.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { HeaderList } from "../../http2/types.ts";
import { failureOf, tooLargeToSend } from "../failure.ts";
import { MessageReader } from "../message-reader.ts";
import { Metadata, type MetadataLike } from "../metadata.ts";
import { statusOfError } from "../rpc-error.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../server-types.ts";
import type { RegisteredMethod } from "./method-table.ts";
import { okHeaders, okTrailers, ServerCallBase } from "./server-call.ts";

export class ServerUnaryCall extends ServerCallBase implements RawUnaryCall {
  onCancel: (() => void) | undefined = undefined;
  onDrain: (() => void) | undefined = undefined;
  ticket = 0;
  numbering: RawUnaryCall["numbering"] = undefined;
  /** Created only for a request that does not take the single-chunk fast path. */
  #reader: MessageReader | undefined;
  #message: Buffer | undefined;

  override onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (!endStream || this.#reader !== undefined || !this.#isWhole(source, start, end)) {
      this.#onPart(source, start, end, endStream);
      return;
    }
    if (this.isOpen) this.#deliver(source, start + 5, end);
  }

  override onTrailers(_headers: HeaderList): void {
    this.#onPart(noBytes, 0, 0, true);
  }

  /** Handles a request that ended with its headers and has no body. */
  onNoInput(): void {
    this.#onPart(noBytes, 0, 0, true);
  }

  override onWritable(): void {
    if (this.onDrain !== undefined) this.inContext(this.onDrain, undefined);
  }

  reply(source: Uint8Array, start: number, end: number): void {
    if (end - start > this.core.maxSendMessageBytes) {
      const failure = tooLargeToSend(end - start, this.core.maxSendMessageBytes);
      const text = this.core.rewordFailure?.(failure, this.method.path) ?? failure.message;
      this.fail(failure.code, text);
      return;
    }
    const isPlain = this.isPlainReply;
    this.tap?.onReply(source, start, end);
    if (!this.beginAnswer(Status.OK, "")) return;
    if (isPlain) {
      this.countSent(1, end - start);
      this.headersSent = true;
      this.stream.sendUnary(okHeaders, source, start, end, okTrailers);
      return;
    }
    this.flushHeaders();
    this.sendMessage(source, start, end);
    this.sendStatus(Status.OK, "", undefined);
  }

  replyParts(parts: readonly Uint8Array[]): void {
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    if (!this.isPlainReply || length > this.core.maxSendMessageBytes) {
      const message = Buffer.concat(parts);
      this.reply(message, 0, length);
      return;
    }
    if (this.stream.session.overLimit) {
      this.fail(Status.RESOURCE_EXHAUSTED, tooMuchUnreadText);
      return;
    }
    this.tap?.onSent(length);
    this.tap?.onAnswer(Status.OK, "");
    if (!this.beginAnswer(Status.OK, "")) return;
    this.countSent(1, length);
    this.headersSent = true;
    this.stream.sendHeaders(okHeaders, false);
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(length, 1);
    this.stream.sendData(prefix, 0, prefix.length, false);
    for (const part of parts) this.stream.sendData(part, 0, part.length, false);
    this.stream.sendTrailers(okTrailers);
  }

  beginReply(length: number): boolean {
    const limit = this.core.maxSendMessageBytes;
    if (length > limit) {
      this.fail(Status.RESOURCE_EXHAUSTED, tooLargeToSend(length, limit).message);
    } else if (this.stream.session.overLimit) {
      this.fail(Status.RESOURCE_EXHAUSTED, tooMuchUnreadText);
    }
    if (!this.isOpen) return false;
    this.countSent(1, length);
    this.flushHeaders();
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(length, 1);
    this.stream.sendData(prefix, 0, prefix.length, false);
    return true;
  }

  replyPart(source: Uint8Array, start: number, end: number): boolean {
    this.stream.sendData(source, start, end, false);
    return this.stream.bufferedBytes <= this.core.streamHighWaterBytes;
  }

  endReply(): void {
    this.tap?.onAnswer(Status.OK, "");
    if (this.beginAnswer(Status.OK, "")) this.sendStatus(Status.OK, "", undefined);
  }

  get isPaced(): boolean {
    return this.stream.session.keepsOutput !== true;
  }

  get holdsReply(): boolean {
    // An in-process session passes the bytes on to its consumer without copying them.
    return this.stream.bufferedBytes > 0 || this.stream.session.keepsOutput !== undefined;
  }

  get isCongested(): boolean {
    return this.stream.session.bufferedBytes > congestedBytes;
  }

  fail(code: StatusCode, message: string, trailers?: MetadataLike): void {
    const own = trailers && Metadata.from(trailers);
    this.tap?.onAnswer(code, message);
    if (this.beginAnswer(code, message)) this.sendStatus(code, message, own);
  }

  protected override onCancelled(): void {
    this.#reader?.release();
    this.#message = undefined;
    const onCancel = this.onCancel;
    this.onCancel = undefined;
    this.guard(onCancel?.());
  }

  /** Returns true if the chunk is exactly one uncompressed message within the size limit. */
  #isWhole(source: Buffer, start: number, end: number): boolean {
    const length = end - start - 5;
    return (
      length >= 0 &&
      source[start] === 0 &&
      length <= this.core.maxReceiveMessageBytes &&
      readUint32(source, start + 1) === length
    );
  }

  #onPart(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (!this.isOpen) return;
    this.#reader ??= new MessageReader(this.core.maxReceiveMessageBytes, this.core.budget);
    const reader = this.#reader;
    reader.push(source, start, end);
    while (reader.next()) {
      if (this.#message !== undefined) {
        const text = "received more than one message for a unary call";
        this.failCall(failureOf(Status.UNIMPLEMENTED, text, { kind: "second-request" }));
        return;
      }
      this.#message = this.#takeMessage(reader);
      if (this.#message !== undefined && !endStream) this.beginWaiting(this.#message);
      if (!this.isOpen) return;
    }
    if (reader.failure !== undefined) {
      this.failCall(reader.failure);
      return;
    }
    if (!endStream) {
      // A message may be larger than the receive window, so return flow-control credit as soon as
      // bytes are copied.
      this.stream.consume(reader.takeCredit());
      return;
    }
    if (reader.isMidMessage)
      this.failCall(failureOf(Status.INTERNAL, "unexpected EOF in a request message"));
    else if (this.#message === undefined) {
      const text = "received no message for a unary call";
      this.failCall(failureOf(Status.UNIMPLEMENTED, text, { kind: "no-request" }));
    } else {
      const message = this.#message;
      this.#message = undefined;
      this.endWaiting();
      this.#deliver(message, 0, message.length);
    }
  }

  /**
   * Returns the reader's message in its own buffer. Returns undefined if decompression fails, which
   * ends the call.
   */
  #takeMessage(reader: MessageReader): Buffer | undefined {
    const { message, start, end } = reader;
    this.messageCompressed = reader.compressed;
    if (reader.compressed) return this.decompress(message, start, end);
    if (start === 0 && end === message.length) return message;
    return Buffer.from(message.subarray(start, end));
  }

  #deliver(message: Buffer, start: number, end: number): void {
    this.countReceived(message, start, end);
    // Check the output limit again here, because all requests from one socket read are admitted
    // before the first is answered.
    if (this.stream.session.overLimit) {
      this.failCall(failureOf(Status.RESOURCE_EXHAUSTED, tooMuchUnreadText));
      return;
    }
    if (this.account !== undefined) {
      const refusal = this.account.receive(end - start);
      if (refusal !== undefined)
        return this.failCall(failureOf(Status.RESOURCE_EXHAUSTED, refusal));
      this.countedBytes = end - start;
    }
    if (this.core.slow !== undefined) this.startedMs = this.core.slow.now();
    // `inContext` has the same check, but calling it would add a tenth to the cost of a member's
    // small requests.
    if (this.core.sharesContext) this.#handle(message, start, end);
    else this.inContext(this.#handle, this, message, start, end);
  }

  #handle(message: Buffer, start: number, end: number): void {
    try {
      const handler = (this.head.method as RegisteredMethod).unary as RawUnaryHandler;
      const result = handler(this, message, start, end);
      if (result !== undefined) this.guard(result);
    } catch (error) {
      const status = statusOfError(error);
      if (status.unexpected) this.failUnexpected(error);
      if (this.isOpen) this.fail(status.code, status.message, status.metadata);
    }
  }
}

const noBytes = Buffer.alloc(0);
/** A quarter of the buffered output at which a connection is over its limit. */
const congestedBytes = 16 * 1024 * 1024;
const tooMuchUnreadText = "the client has too many unread response bytes on this connection";
