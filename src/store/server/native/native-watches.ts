// The watches of one connection: one stream of the watch service, whose responses become frames. An event's bytes are copied
// once. A client that does not read holds the stream back, as over gRPC.

import { FieldReader, varintSize, writeVarint } from "../../../base/encoding/varint.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { Output } from "../../../io/net/output.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";
import { writeEvent } from "../../../rpc/native/replies.ts";
import { WatchCancelRequest, WatchEvent } from "../../../wire/generated/portal.ts";
import type { LocalCall } from "../../api/gateway/local-call.ts";
import type { BeginStream } from "./native-keep-alive.ts";

/** Fields of a WatchResponse. */
const Field = { watchId: 2, created: 3, canceled: 4, cancelReason: 6, events: 11 } as const;
/** Fields of a WatchRequest, as tags. */
const createTag = 0x0a;
const cancelTag = 0x12;

/**
 * A frame is built in memory, because replies cannot be sent in the middle of it. A revision above this size is therefore
 * sent in several frames with `fragment` set, even to a watch that did not ask for that.
 */
export const maxWatchFrameBytes = 16 * 1024 * 1024;

/** How the watch service tells a gRPC status within a response. */
const statusText = /^rpc error: code = (\w+) desc = (.*)$/s;
const statusCodes: ReadonlyMap<string, StatusCode> = new Map([
  ["Unauthenticated", Status.UNAUTHENTICATED],
  ["PermissionDenied", Status.PERMISSION_DENIED],
]);

export class NativeWatches {
  readonly #begin: BeginStream;
  readonly #output: Output;
  readonly #reader = new FieldReader(Buffer.alloc(0));
  #stream: LocalCall | undefined;
  /** In the order in which they will be answered. */
  #creating: NativeCall[] = [];
  readonly #canceling = new Map<number, NativeCall>();
  readonly #watching = new Set<number>();

  constructor(begin: BeginStream, output: Output) {
    this.#begin = begin;
    this.#output = output;
  }

  create(call: NativeCall): void {
    this.#creating.push(call);
    if (this.#stream === undefined || this.#stream.ended) {
      // A refusal ends it within the constructor, and answers the call.
      this.#stream = this.#begin("/etcdserverpb.Watch/Watch", {
        onMessage: (source, start, end) => this.#onResponse(source, start, end),
        onEnd: (code, text) => this.#onEnd(code, text),
      });
    }
    this.#stream.write(wrapped(createTag, call), false);
  }

  cancel(call: NativeCall): void {
    const { watchId } = WatchCancelRequest.decode(call.source.subarray(call.start, call.end));
    if (!this.#watching.has(watchId) || this.#canceling.has(watchId)) {
      call.fail(Status.NOT_FOUND, `portal: there is no watch ${watchId} on this connection`);
      return;
    }
    this.#canceling.set(watchId, call);
    this.#stream?.write(wrapped(cancelTag, call), false);
  }

  /** The client has room again. */
  onDrained(): void {
    if (this.#stream !== undefined) this.#stream.bufferedBytes = 0;
  }

  /** The connection is another user's now. Watches that are there stay, and new ones with them, as that user's. */
  onLogin(): void {
    if (this.#watching.size + this.#creating.length === 0) this.close();
  }

  close(): void {
    this.#stream?.cancel("the connection is gone");
  }

  #onResponse(source: Buffer, start: number, end: number): void {
    const reader = this.#reader.reset(source, start, end);
    let watchId = 0;
    let isCreated = false;
    let isCanceled = false;
    let reason = "";
    /** Where the fields end that an answer to a request has. */
    let answerEnd = end;
    for (let before = start; reader.next(); before = reader.position) {
      const { field } = reader;
      if (field === Field.events) break;
      if (field > Field.watchId) answerEnd = Math.min(answerEnd, before);
      if (field === Field.watchId) watchId = reader.int64();
      else if (field === Field.created) isCreated = reader.bool();
      else if (field === Field.canceled) isCanceled = reader.bool();
      else if (field === Field.cancelReason) reason = reader.copyBytes().toString();
    }
    if (isCreated) {
      const call = this.#creating.shift();
      if (isCanceled) refuse(call, reason);
      else {
        this.#watching.add(watchId);
        call?.reply(source, start, answerEnd);
      }
      return;
    }
    if (isCanceled) {
      this.#watching.delete(watchId);
      const call = this.#canceling.get(watchId);
      if (call !== undefined) {
        this.#canceling.delete(watchId);
        call.reply(source, start, answerEnd);
        return;
      }
    }
    writeEvent(this.#output, source, start, end);
    const { writing, pendingBytes } = this.#output;
    if (writing && this.#stream !== undefined) this.#stream.bufferedBytes = pendingBytes;
  }

  /** The service has ended the stream: nobody is left waiting. */
  #onEnd(code: StatusCode, text: string): void {
    const calls = [...this.#creating, ...this.#canceling.values()];
    this.#creating = [];
    this.#canceling.clear();
    for (const call of calls) call.fail(code, text);
    for (const watchId of this.#watching) {
      const event = WatchEvent.fromPartial({ watchId, canceled: true, cancelReason: text });
      const bytes = WatchEvent.encode(event).finish();
      writeEvent(this.#output, bytes, 0, bytes.length);
    }
    this.#watching.clear();
  }
}

function refuse(call: NativeCall | undefined, reason: string): void {
  const [, name = "", text = reason] = statusText.exec(reason) ?? [];
  call?.fail(statusCodes.get(name) ?? Status.INVALID_ARGUMENT, text);
}

/** The call's request as a field of another message. */
function wrapped(tag: number, { source, start, end }: NativeCall): Buffer {
  const length = end - start;
  const message = Buffer.allocUnsafe(1 + varintSize(length) + length);
  message[0] = tag;
  source.copy(message, writeVarint(message, 1, length), start, end);
  return message;
}
