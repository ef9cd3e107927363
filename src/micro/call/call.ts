// A call as handlers and middleware see it, on the client or the server. Code that runs inside a
// handler can get the call from `currentCall`. Nested calls use this to inherit its deadline and
// cancellation automatically.

import { AsyncLocalStorage } from "node:async_hooks";
import type { MethodKind } from "../../rpc/grpc/types.ts";

/** A call as handlers and middleware see it. Inside a handler, `currentCall` returns it. */
export interface Call {
  /**
   * "client" for an outgoing call, "server" for an incoming call, and "subscriber" for a broker
   * message.
   */
  readonly side: "client" | "server" | "subscriber";
  /** The service's name. For a subscriber this is the topic, and `endpoint` is "". */
  readonly service: string;
  /** The name of the called endpoint, such as "hello". */
  readonly endpoint: string;
  /** Whether the requests, the responses, both or neither are streamed. */
  readonly kind: MethodKind;
  /** The request message, or an async iterable if the client streams. Middleware may replace it. */
  request: unknown;
  /**
   * The request headers, with lower-case names. Client middleware may add headers before the call
   * is sent.
   */
  readonly headers: Record<string, string>;
  /**
   * The headers of a non-streaming reply. The server sets them, and the client can read them after
   * `next()` resolves.
   */
  readonly replyHeaders: Record<string, string>;
  /** Aborts when the caller cancels or the deadline passes. */
  readonly signal: AbortSignal;
  /** Returns the time until the deadline, or Infinity if there is none. */
  timeLeftMs(): number;
  /**
   * On a server, the caller's address. On a client, the address of the node that was tried last.
   */
  peer: string;
  /** The caller's account, once `requireAccount` has authenticated it. */
  account?: Account | undefined;
}

/** The identity of an authenticated caller. */
export interface Account {
  /** The id with which the account was created. */
  readonly id: string;
  /** The scopes that rules match against, such as "admin". */
  readonly scopes: readonly string[];
  /** The application's own labels. Access tokens carry them, so they must not be secret. */
  readonly metadata: Readonly<Record<string, string>>;
}

/**
 * Holds the current call. This is not global state, because Node keeps a separate value for each
 * asynchronous context.
 */
const calls = new AsyncLocalStorage<Call | undefined>();

/** Returns the call being handled, or undefined outside a handler. */
export function currentCall(): Call | undefined {
  return calls.getStore();
}

/** Runs `work` with `call` as the current call. */
export function runWithin<Result>(call: Call, work: () => Result): Result {
  return calls.run(call, work);
}

/**
 * Runs `work` outside the current call. It does not inherit the deadline or cancellation, so it can
 * outlive the handler.
 */
export function detached<Result>(work: () => Result): Result {
  return calls.run(undefined, work);
}

export function repliesAreStreamed(kind: MethodKind): boolean {
  return kind === "server-stream" || kind === "bidi";
}

export function requestsAreStreamed(kind: MethodKind): boolean {
  return kind === "client-stream" || kind === "bidi";
}
