// One native protocol request on the server: the location of its bytes, and the methods that answer
// it.

import type { CallTap } from "../../base/call-tap.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import { repeatingHeaders } from "../../wire/repeated-calls.ts";
import type { FrameTarget } from "../frames/write-frame.ts";
import {
  type RequestRanges,
  writeError,
  writeGetReply,
  writeReply,
  writeSetReply,
} from "./replies.ts";
import type { RequestView } from "./request-view.ts";

/** The connection that a call's reply is written to. */
export interface CallOwner {
  readonly isClosed: boolean;
  /** Returns the buffer that the call's reply must be written to. */
  targetOf(call: NativeCall): FrameTarget;
  /** Returns additional detail for an error message, if there is any. */
  causeOf?(message: string): string | undefined;
  /** Called after the reply has been written. */
  onAnswered(call: NativeCall): void;
}

/**
 * A request being served. The server must answer it exactly once, immediately or later, with
 * `reply`, `replyValue` or `fail`.
 */
export class NativeCall implements RequestRanges {
  readonly type: number;
  /** The request without its id is source[start, end). The bytes are never overwritten. */
  readonly source: Buffer;
  readonly start: number;
  readonly end: number;
  readonly idEnd: number;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueStart: number;
  readonly valueEnd: number;
  /** True if the request has no fields other than a key, a value and an id. */
  readonly isPlain: boolean;
  readonly #owner: CallOwner;
  /**
   * Set by the session if it counts this call. The session's `onAnswered` is then called for it.
   */
  isCounted = false;
  /** Set by the server for a Set, so that the write shares a queue with the others of its connection. */
  peer: { readonly address: string } | undefined = undefined;
  /** Set by the server for a call that it does not pass on to a gRPC method. */
  tap: CallTap | undefined = undefined;
  /**
   * The call's state in the queue of calls without an id (see ordered-calls.ts). A call with an id
   * stays "unordered". A "deferred" Get runs when it reaches the head of the queue.
   */
  queueState: "unordered" | "waiting" | "deferred" | "started" | "answered" = "unordered";
  /** A reply that is buffered until all earlier replies have been sent. */
  bufferedReply: BufferedFrame | undefined = undefined;
  /** The error to reply with if the request could not be parsed. */
  parseError: { readonly code: StatusCode; readonly message: string } | undefined = undefined;

  constructor(owner: CallOwner, type: number, view: RequestView) {
    this.#owner = owner;
    this.type = type;
    this.source = view.source;
    this.start = view.start;
    this.end = view.end;
    this.idEnd = view.idEnd;
    this.keyStart = view.keyStart;
    this.keyEnd = view.keyEnd;
    this.valueStart = view.valueStart;
    this.valueEnd = view.valueEnd;
    this.isPlain = view.isPlain;
  }

  /** @internal The native protocol requires its clients to repeat a refused call. */
  get headers(): readonly string[] {
    return repeatingHeaders;
  }

  get hasId(): boolean {
    return this.idEnd > this.end;
  }

  /** True if the connection has closed, so that the reply would be discarded. */
  get cancelled(): boolean {
    return this.#owner.isClosed;
  }

  /**
   * Sends the encoded reply in source[start, end). For a Set it must be a PutResponse. Otherwise it
   * is the message whose type follows the request's type.
   */
  reply(source: Uint8Array, start: number, end: number): void {
    this.tap?.onReply(source, start, end);
    const owner = this.#owner;
    if (!owner.isClosed) {
      const target = owner.targetOf(this);
      if (this.type === MessageType.MsgSetReq) writeSetReply(target, this, source, start, end);
      else writeReply(target, this, this.type + 1, source, start, end);
    }
    owner.onAnswered(this);
  }

  /** Answers a Get. `found` is the stored KeyValue, or undefined if the key does not exist. */
  replyValue(found: Uint8Array | undefined, revision: number): void {
    this.tap?.onSent(found?.length ?? 0);
    this.tap?.onAnswer(Status.OK, "");
    const owner = this.#owner;
    if (!owner.isClosed) writeGetReply(owner.targetOf(this), this, found, revision);
    owner.onAnswered(this);
  }

  fail(code: StatusCode, message: string): void {
    this.tap?.onAnswer(code, message);
    const owner = this.#owner;
    if (!owner.isClosed) {
      writeError(owner.targetOf(this), this, code, message, owner.causeOf?.(message));
    }
    owner.onAnswered(this);
  }
}

/** A frame in its own buffer, for a reply that cannot be sent yet. */
export class BufferedFrame implements FrameTarget {
  bytes = Buffer.alloc(0);
  length = 0;

  reserve(bytes: number): number {
    this.bytes = Buffer.allocUnsafe(bytes);
    return 0;
  }
}
