// A client's write that waits for the window, or whose time in flight is tracked. It stands in for the
// client's call in `Proposals`, and answers that call exactly once.

import type { StatusCode } from "../../../base/status.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { CommandField } from "../apply/command-field.ts";
import type { Proposer } from "../loop/proposals.ts";
import type { CallerPeer } from "./caller.ts";
import type { Estimate, Reads } from "./write-cost.ts";

/** Only a client's call has a peer. */
export interface ClientCall extends Proposer {
  readonly peer?: CallerPeer | undefined;
  readonly tap?: { readonly callerId: string } | undefined;
}

/** `replyBytes` is undefined if the write has failed. */
type OnFinished<Flow> = (write: ClientWrite<Flow>, replyBytes: number | undefined) => void;

export class ClientWrite<Flow> implements Proposer, Estimate {
  readonly field: CommandField;
  readonly message: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly principal: AuthInfo | undefined;
  readonly connection: Flow;
  readonly #call: Proposer;
  /** Set when the write is proposed. */
  onFinished: OnFinished<Flow> | undefined = undefined;
  onDelayed: ((write: ClientWrite<Flow>) => void) | undefined = undefined;
  /** True if the write was applied before its reply had been read. */
  isDelayed = false;
  isAnswered = false;
  arrivedMs = 0;
  /** The estimate is 0 until the write is the first of its connection. */
  estimateMs = 0;
  reads: Reads = "nothing";
  readsHash = 0;
  /** The part of the window that the write holds. */
  heldMs = 0;
  proposedMs = 0;

  constructor(
    connection: Flow,
    field: CommandField,
    call: Proposer,
    message: Uint8Array,
    start: number,
    end: number,
    principal: AuthInfo | undefined,
  ) {
    this.connection = connection;
    this.field = field;
    this.#call = call;
    this.message = message;
    this.start = start;
    this.end = end;
    this.principal = principal;
  }

  get headers(): Proposer["headers"] {
    return this.#call.headers;
  }

  get cancelled(): boolean {
    return this.isWithdrawn || this.#call.cancelled === true;
  }

  get isWithdrawn(): boolean {
    return this.isAnswered || this.#call.isWithdrawn === true;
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
    this.#call.reply(source, start, end);
  }

  fail(code: StatusCode, message: string): void {
    this.onFinished?.(this, undefined);
    this.failCall(code, message);
  }

  /** Fails the client's call. A write that is in flight keeps its part of the window. */
  failCall(code: StatusCode, message: string): void {
    if (this.isAnswered) return;
    this.isAnswered = true;
    this.#call.fail(code, message);
  }
}
