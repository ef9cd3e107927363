// A client's write that waits in its connection's queue, or whose time in flight is tracked. It stands in
// for the client's call in `Proposals`, and answers that call exactly once.

import { emptyBytes } from "../../../base/bytes.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { CommandField } from "../apply/command-field.ts";
import type { Proposer } from "../loop/proposals.ts";
import type { CallerPeer } from "./caller.ts";
import type { Excess } from "./cost-history.ts";
import { type Share, ShareQueue } from "./share-queue.ts";
import type { Estimate, Reads } from "./write-cost.ts";

/** Only a client's call has a peer. */
export interface ClientCall extends Proposer {
  readonly peer?: CallerPeer | undefined;
  readonly tap?: { readonly callerId: string } | undefined;
}

export class ClientWrite implements Proposer, Estimate {
  readonly connection: Connection;
  readonly call: ClientCall;
  /** The command, which is unknown while the write waits for its token or its validation. */
  field: CommandField = CommandField.put;
  message: Uint8Array = emptyBytes;
  start = 0;
  end = 0;
  principal: AuthInfo | undefined = undefined;
  /** These five fields belong to write-queues.ts. A write is `new` until it is queued with its command. */
  state: "new" | "unchecked" | "accepted" | "left" = "new";
  previous: ClientWrite | undefined = undefined;
  next: ClientWrite | undefined = undefined;
  holds = 0;
  onTurn: (() => void) | undefined = undefined;
  /** Set when the write is proposed. `replyBytes` is undefined if the write has failed. */
  onFinished: ((write: ClientWrite, replyBytes: number | undefined) => void) | undefined =
    undefined;
  onDelayed: ((write: ClientWrite) => void) | undefined = undefined;
  /** True if the write was applied before its reply had been read. */
  isDelayed = false;
  isAnswered = false;
  arrivedMs: number;
  /** The estimate is 0 until the write is the first of its connection. */
  estimateMs = 0;
  reads: Reads = "nothing";
  readsHash = 0;
  /** The part of the window that the write holds. */
  heldMs = 0;
  proposedMs = 0;

  constructor(connection: Connection, call: ClientCall, arrivedMs: number) {
    this.connection = connection;
    this.call = call;
    this.arrivedMs = arrivedMs;
  }

  get headers(): Proposer["headers"] {
    return this.call.headers;
  }

  get numbering(): Proposer["numbering"] {
    return this.call.numbering;
  }

  get cancelled(): boolean {
    return this.isWithdrawn || this.call.cancelled === true;
  }

  get isWithdrawn(): boolean {
    return this.isAnswered || this.call.isWithdrawn === true;
  }

  setEstimate({ estimateMs, reads, readsHash }: Estimate): void {
    this.estimateMs = estimateMs;
    this.reads = reads;
    this.readsHash = readsHash;
  }

  onReplyDelayed(): void {
    this.isDelayed = true;
    this.onDelayed?.(this);
  }

  reply(source: Uint8Array, start: number, end: number): void {
    this.onFinished?.(this, end - start);
    if (this.isAnswered) return;
    this.isAnswered = true;
    this.call.reply(source, start, end);
  }

  fail(code: StatusCode, message: string): void {
    this.onFinished?.(this, undefined);
    this.failCall(code, message);
  }

  /** Fails the client's call. A write that is in flight keeps its part of the window. */
  failCall(code: StatusCode, message: string): void {
    if (this.isAnswered) return;
    this.isAnswered = true;
    this.call.fail(code, message);
  }
}

/** A source of writes that has a share. */
class Flow implements Share {
  readonly excess: Excess = { nothing: 0, values: undefined, ranges: undefined };
  start = 0;
  finish = 0;
  lastUsedMs = 0;
  /** The number and size of its queued commands. */
  length = 0;
  bytes = 0;
}

export class CallerFlow extends Flow {
  readonly shares = new ShareQueue<Connection>();
}

/** A connection's queue, which only write-queues.ts changes. */
export class Connection extends Flow {
  first: ClientWrite | undefined = undefined;
  firstUnchecked: ClientWrite | undefined = undefined;
  firstHeld: ClientWrite | undefined = undefined;
  last: ClientWrite | undefined = undefined;
  isChecking = false;
  caller: CallerFlow;

  constructor(caller: CallerFlow) {
    super();
    this.caller = caller;
  }
}
