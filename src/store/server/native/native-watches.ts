// Serves the watches of one native connection over a single Watch stream, and turns its responses
// into frames. An event's bytes are copied only once. A client that does not read applies
// backpressure to the stream, as it would over gRPC.

import { FieldReader, varintSize, writeVarint } from "../../../base/encoding/varint.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { Output } from "../../../io/net/output.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";
import { writeEvent } from "../../../rpc/native/replies.ts";
import { WatchCancelRequest, WatchEvent } from "../../../wire/generated/portal.ts";
import type { LocalCall } from "../../api/gateway/local-call.ts";
import type { BeginStream } from "./native-keep-alive.ts";

/** Field numbers of WatchResponse. */
const Field = { watchId: 2, created: 3, canceled: 4, cancelReason: 6, events: 11 } as const;
/** Protobuf tags of WatchRequest's create_request and cancel_request. */
const createTag = 0x0a;
const cancelTag = 0x12;

/**
 * A frame is built in memory, because other responses cannot be sent in the middle of it. A
 * revision above this size is therefore split into frames with `fragment` set, even if the watch
 * did not ask for fragments.
 */
export const maxWatchFrameBytes = 16 * 1024 * 1024;

/**
 * Matches the form in which the Watch service, like etcd, encodes a gRPC status in a cancel reason.
 */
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
  /** Pending create requests, in the order in which they will be answered. */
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
      // If the stream is rejected, onEnd runs before this returns and fails the call.
      this.#stream = this.#begin("/etcdserverpb.Watch/Watch", {
        onMessage: (source, start, end) => this.#onResponse(source, start, end),
        onEnd: (code, text) => this.#onEnd(code, text),
      });
    }
    this.#stream.write(wrapRequest(createTag, call), false);
  }

  cancel(call: NativeCall): void {
    const { watchId } = WatchCancelRequest.decode(call.source.subarray(call.start, call.end));
    if (!this.#watching.has(watchId) || this.#canceling.has(watchId)) {
      call.fail(Status.NOT_FOUND, `portal: there is no watch ${watchId} on this connection`);
      return;
    }
    this.#canceling.set(watchId, call);
    this.#stream?.write(wrapRequest(cancelTag, call), false);
  }

  /** Resumes the stream after the client has drained its output. */
  onDrained(): void {
    if (this.#stream !== undefined) this.#stream.bufferedBytes = 0;
  }

  /**
   * Closes an idle stream after a login, so that the next one uses the new credentials. A stream
   * with watches stays open, and both its old and new watches keep the previous user's credentials.
   */
  onLogin(): void {
    if (this.#watching.size + this.#creating.length === 0) this.close();
  }

  close(): void {
    this.#stream?.cancel("the connection was closed");
  }

  #onResponse(source: Buffer, start: number, end: number): void {
    const reader = this.#reader.reset(source, start, end);
    let watchId = 0;
    let isCreated = false;
    let isCanceled = false;
    let reason = "";
    /**
     * End of the header and watch ID, which are the only fields in the reply to a create or cancel
     * request.
     */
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
      if (isCanceled) failCreate(call, reason);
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

  /** Fails the pending requests and cancels every watch after the service has ended the stream. */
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

function failCreate(call: NativeCall | undefined, reason: string): void {
  const [, name = "", text = reason] = statusText.exec(reason) ?? [];
  call?.fail(statusCodes.get(name) ?? Status.INVALID_ARGUMENT, text);
}

/** Encodes the call's payload as a length-delimited field of a WatchRequest. */
function wrapRequest(tag: number, { source, start, end }: NativeCall): Buffer {
  const length = end - start;
  const message = Buffer.allocUnsafe(1 + varintSize(length) + length);
  message[0] = tag;
  source.copy(message, writeVarint(message, 1, length), start, end);
  return message;
}
