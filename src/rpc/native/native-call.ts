// One request of a connection, as whoever serves it sees it: where its bytes lie, and how it is answered.

import type { StatusCode } from "../../base/status.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import type { FrameTarget } from "../frames/write-frame.ts";
import { type Answered, writeError, writeGetReply, writeReply, writeSetReply } from "./replies.ts";
import type { RequestView } from "./request-view.ts";

/** Where a call's answer goes. */
export interface CallOwner {
  readonly isClosed: boolean;
  /** Where to write the answer now. */
  targetOf(call: NativeCall): FrameTarget;
  /** What to say beside this message of a failure, if anything. */
  causeOf?(message: string): string | undefined;
  /** It is written. */
  onAnswered(call: NativeCall): void;
}

/** Answer it exactly once, now or later, by one of `reply`, `replyValue` and `fail`. */
export class NativeCall implements Answered {
  readonly type: number;
  /** The request is source[start, end), without its id; never overwritten. */
  readonly source: Buffer;
  readonly start: number;
  readonly end: number;
  readonly idEnd: number;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueStart: number;
  readonly valueEnd: number;
  /** Only a key and a value, nothing else. */
  readonly isPlain: boolean;
  readonly #owner: CallOwner;
  /** Set by who counts it. */
  isCounted = false;
  /** Its place among the calls without an id; see ordered-calls.ts. */
  place: "free" | "waiting" | "its turn" | "begun" | "answered" = "free";
  /** An answer that came before its turn. */
  held: HeldFrame | undefined = undefined;
  /** It could not be read: this is its answer. */
  refusal: { readonly code: StatusCode; readonly message: string } | undefined = undefined;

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

  get hasId(): boolean {
    return this.idEnd > this.end;
  }

  /** The connection is gone: nobody waits for an answer. */
  get cancelled(): boolean {
    return this.#owner.isClosed;
  }

  /** The encoded reply: a PutResponse to a Set, else the message of the type after the request's. */
  reply(source: Uint8Array, start: number, end: number): void {
    const owner = this.#owner;
    if (!owner.isClosed) {
      const target = owner.targetOf(this);
      if (this.type === MessageType.MsgSetReq) writeSetReply(target, this, source, start, end);
      else writeReply(target, this, this.type + 1, source, start, end);
    }
    owner.onAnswered(this);
  }

  /** To a Get: the stored KeyValue, or undefined when there is none. */
  replyValue(found: Uint8Array | undefined, revision: number): void {
    const owner = this.#owner;
    if (!owner.isClosed) writeGetReply(owner.targetOf(this), this, found, revision);
    owner.onAnswered(this);
  }

  fail(code: StatusCode, message: string): void {
    const owner = this.#owner;
    if (!owner.isClosed) {
      writeError(owner.targetOf(this), this, code, message, owner.causeOf?.(message));
    }
    owner.onAnswered(this);
  }
}

/** One frame in memory of its own. */
export class HeldFrame implements FrameTarget {
  bytes = Buffer.alloc(0);
  length = 0;

  reserve(bytes: number): number {
    this.bytes = Buffer.allocUnsafe(bytes);
    return 0;
  }
}
