// Starts the client's calls, and holds what they share: the order, the sequences of writes, the auth
// token and the default limits. unary-call.ts makes the attempts of each.

import { orAborted } from "../../base/async/abort.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import { Retries } from "../../rpc/retry/retries.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import { type CallOptions, callRules, toTimeLimitMs } from "../call-options.ts";
import { ClosedError, cancelled, type PortalError, timedOut, toPortalError } from "../errors.ts";
import type { CallHost, Limits } from "./call-host.ts";
import { CallOrder } from "./call-order.ts";
import type { TokenSource } from "./credentials.ts";
import type { Transport } from "./grpc-transport.ts";
import type { Access, Stall, Turn } from "./turn.ts";
import { UnaryCall } from "./unary-call.ts";
import { WriteCopies } from "./write-copies.ts";
import { WriteSequence } from "./write-sequence.ts";

/** How often and how soon the client repeats a call that failed with UNAVAILABLE. */
export interface RetryOptions {
  /**
   * Maximum number of attempts, including the first. A value of 1 disables retries. By default,
   * only the call's time limit ends them. If a member is damaged or out of service, the last attempt
   * waits for another endpoint, but at most half of the remaining time. A read that is also sent to
   * another member, because the first is silent, starts a new count.
   */
  readonly attempts: number;
  /** The backoff before the first retry, before jitter. Defaults to 25. */
  readonly minDelayMs: number;
  /** The limit up to which the backoff grows. Defaults to 1,000. */
  readonly maxDelayMs: number;
}

/**
 * A `grant` lets the server choose the lease's ID. If it cannot be numbered, it is repeated all the same,
 * because that only leaves an unused lease, which expires. A `namedGrant` is not.
 */
export type CallKind = "read" | "write" | "grant" | "namedGrant";

/** Returns the options for an operation's next call. See `Caller.shareTimeLimit`. */
export type TimeLimit = () => CallOptions & { readonly timeoutMs: number };

type Send = <Request, Response>(
  stub: (request: Request, options: RpcCallOptions) => Promise<Response>,
  request: NoInfer<Request>,
  options: CallOptions,
  rules?: CallRules,
  turn?: Turn,
) => Promise<Response>;
type CallRules = { read(options: CallOptions): CallOptions };

export interface CallerOptions {
  readonly timeoutMs: number;
  readonly retry: RetryOptions;
  /** Metadata for every call. */
  readonly metadata?: Readonly<Record<string, string>> | undefined;
}

export interface CallerDependencies {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: () => number;
  readonly tokens: TokenSource | undefined;
}

const staleTokenMessages: ReadonlySet<string> = new Set([
  EtcdErrors.invalidAuthToken.message,
  EtcdErrors.authOldRevision.message,
  // Authentication was enabled after this client had found it disabled.
  EtcdErrors.userEmpty.message,
]);

const noRules: CallRules = { read: (options) => options };
const loginGraceMs = 50;
const maxIdleSequences = 1_000;

/**
 * Metadata for an anonymous call. It marks the call as coming from a gateway, so the server does
 * not derive a user from the connection's client certificate.
 */
const anonymousMetadata = { "grpcgateway-accept": "*/*" };

export class Caller implements CallHost {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: () => number;
  readonly order = new CallOrder(() => this.transport.keepsOrder?.());
  /** Closes a client that borrows its transport, if the transport's owner has been closed. */
  closeIfOrphaned: (() => void) | undefined;
  outage: StatusError | undefined;
  closed = false;
  readonly tokens: TokenSource | undefined;
  readonly #options: CallerOptions;
  readonly #sequences = new Map<string | undefined, WriteSequence>();
  #maxSequences = maxIdleSequences;
  readonly #closing = new AbortController();

  constructor(options: CallerOptions, dependencies: CallerDependencies) {
    this.#options = options;
    this.transport = dependencies.transport;
    this.clock = dependencies.clock;
    this.random = dependencies.random;
    this.tokens = dependencies.tokens;
  }

  get currentToken(): string | undefined {
    return this.tokens?.current;
  }

  get allowsRetries(): boolean {
    return this.#options.retry.attempts > 1;
  }

  /** Aborts when the client is closed. */
  get closeSignal(): AbortSignal {
    return this.#closing.signal;
  }

  close(): void {
    this.closed = true;
    this.#closing.abort();
  }

  /** Sends a request that is always safe to repeat. See `unary`. */
  readonly read: Send = (stub, request, options, rules, turn) =>
    this.unary((rpc) => stub(request, rpc), "read", options, rules, turn);

  /** Sends a request that changes the store. See `unary`. */
  readonly write: Send = (stub, request, options, rules, turn) =>
    this.unary((rpc) => stub(request, rpc), "write", options, rules, turn);

  /** Makes a call that consists of one request, in a turn of its own. `options` must be valid. */
  single<Request, Response>(
    access: Access,
    stub: (request: Request, options: RpcCallOptions) => Promise<Response>,
    request: NoInfer<Request>,
    options: CallOptions,
  ): Promise<Response> {
    const turn = this.order.enter(access);
    turn.endsWithRequest = true;
    return this.unary(
      (rpc) => stub(request, rpc),
      turn.isRead ? "read" : "write",
      options,
      noRules,
      turn,
    );
  }

  /** Gives a call its place in the order. `run` must pass it to `unary`. */
  async inOrder<Result>(access: Access, run: (turn: Turn) => Promise<Result>): Promise<Result> {
    const turn = this.order.enter(access);
    try {
      return await run(turn);
    } finally {
      this.order.finish(turn);
    }
  }

  /**
   * Runs `send` and retries it when that is safe and may succeed. Rejects with a `PortalError`.
   * Calls that accept more than `CallOptions` pass their own `rules`.
   */
  unary<Response>(
    send: (options: RpcCallOptions) => Promise<Response>,
    kind: CallKind,
    rawOptions: CallOptions = {},
    rules: CallRules = callRules,
    turn?: Turn,
  ): Promise<Response> {
    try {
      const options = rules.read(rawOptions);
      const deadlineMs = this.#deadlineOf(options, this.#options.timeoutMs);
      const isRead = kind === "read";
      const isRepeatable = isRead || kind === "grant" || (options.repeatable ?? false);
      // Only the writes of keys and leases have a turn or are grants, and only those can be numbered.
      const hasSequence = kind === "write" ? turn !== undefined : !isRead;
      const copies = hasSequence
        ? new WriteCopies(this.#sequenceOf(options.token), this.order, turn, options.tally)
        : undefined;
      const call = { send, isRead, isRepeatable, options, deadlineMs, turn, copies };
      return new UnaryCall(call, this).run();
    } catch (error) {
      if (turn?.endsWithRequest) this.order.finish(turn);
      return Promise.reject(error);
    }
  }

  /** A sequence belongs to one user, so each token that a call passes has its own. */
  #sequenceOf(token: string | undefined): WriteSequence {
    const sequences = this.#sequences;
    let sequence = sequences.get(token);
    if (sequence) return sequence;
    if (sequences.size >= this.#maxSequences) {
      for (const [key, { last }] of sequences) if (last === undefined) sequences.delete(key);
      this.#maxSequences = Math.max(maxIdleSequences, 2 * sequences.size);
    }
    sequence = new WriteSequence(this.clock);
    sequences.set(token, sequence);
    return sequence;
  }

  /**
   * Stalls a turn until the returned function is called, once its application code has let the event
   * loop run. Code that returns a promise without waiting for anything thus keeps its place. The
   * function returns true if the code has waited.
   */
  stallWhileWaiting(turn: Turn, ...kinds: Stall[]): () => boolean {
    let ends: (() => void)[] = [];
    const timer = this.clock.setTimer(0, () => {
      ends = kinds.map((kind) => this.order.stall(turn, kind));
    });
    return () => {
      timer.cancel();
      for (const end of ends) end();
      return ends.length > 0;
    };
  }

  waitForTurn(turn: Turn, limits: Limits): Promise<void> {
    return this.waitFor("earlier calls", limits, () => this.order.whenReady(turn));
  }

  /**
   * Starts one time limit for an operation of several calls. The returned function gives the options
   * for the next call, and throws once the time has run out or the signal has aborted.
   */
  shareTimeLimit(options: CallOptions): TimeLimit {
    const deadlineMs = this.#deadlineOf(options, this.#options.timeoutMs);
    const { signal, token, repeatable, onResend } = options;
    return () => {
      if (signal?.aborted) throw cancelled(signal);
      const timeoutMs = deadlineMs - this.clock.now();
      if (timeoutMs <= 0) throw timedOut("before the write");
      return { signal, token, repeatable, onResend, timeoutMs } as ReturnType<TimeLimit>;
    };
  }

  /** Calls `run`, and stops waiting for it at the signal or the time limit. */
  waitFor<Result>(what: string, limits: Limits, run: () => Result): Promise<Awaited<Result>> {
    const { signal, timeoutMs } = limits;
    return new Promise((resolve, reject) => {
      const work = Promise.resolve(run());
      const timer = this.clock.setTimer(Math.max(1, timeoutMs), () => reject(this.timedOut(what)));
      void (signal ? orAborted(work, signal) : work)
        .then(resolve, (error: unknown) => reject(signal?.aborted ? cancelled(signal) : error))
        .then(() => timer.cancel());
    });
  }

  /** Returns the error for a wait that has timed out. An outage is the likely cause, if there is one. */
  timedOut(what: string): PortalError {
    return (toPortalError(this.outage) as PortalError) ?? timedOut(`while waiting for ${what}`);
  }

  /**
   * Yields the responses of a server-streaming call. The client's default timeout does not apply,
   * and the call is not retried.
   */
  async *stream<Response>(
    call: (options: RpcCallOptions) => AsyncIterable<Response>,
    options: CallOptions,
    metadata?: Readonly<Record<string, string>>,
  ): AsyncGenerator<Response, void> {
    if (this.closed) throw new ClosedError("Client");
    try {
      yield* call(await this.streamOptions(options, metadata));
    } catch (error) {
      this.recordStreamFailure(error);
      throw toPortalError(error);
    }
  }

  /**
   * Returns the RPC options for a long-lived stream. They require a leader unless `metadata` says
   * otherwise, so that the stream fails instead of hanging on a member that has none.
   */
  async streamOptions(
    options: CallOptions,
    metadata?: Readonly<Record<string, string>>,
  ): Promise<RpcCallOptions> {
    const { signal, token } = options;
    const deadlineMs = this.#deadlineOf(options, Number.POSITIVE_INFINITY);
    const credentials = token ?? (this.tokens && (await this.logIn(signal, deadlineMs)));
    const allMetadata = { hasleader: "true", ...this.#options.metadata, ...metadata };
    return this.rpcOptions(signal, deadlineMs, credentials, allMetadata);
  }

  /** Records a stream failure. If a stale token caused it, the next call logs in again. */
  recordStreamFailure(error: unknown): void {
    if (this.isStaleToken(error)) this.tokens?.invalidateCurrent();
  }

  /**
   * Reports whether logging in again may fix `error`: the token is unknown, predates an auth change
   * or is missing.
   */
  isStaleToken(error: unknown): boolean {
    if (this.tokens === undefined || !(error instanceof StatusError)) return false;
    return staleTokenMessages.has(error.message);
  }

  /**
   * Returns the call's deadline on the monotonic clock. Throws if the deadline has already passed.
   */
  #deadlineOf({ timeoutMs, deadline }: CallOptions, defaultMs: number): number {
    if (!deadline) return this.clock.now() + toTimeLimitMs(timeoutMs ?? defaultMs);
    const remainingMs = Math.min(
      toTimeLimitMs(timeoutMs),
      deadline.getTime() - this.clock.wallNow(),
    );
    if (remainingMs <= 0) throw timedOut("before the call");
    return this.clock.now() + remainingMs;
  }

  /**
   * Builds the RPC options for one attempt. An infinite deadline sends no timeout, and an empty
   * token makes the call anonymous.
   */
  rpcOptions(
    signal: AbortSignal | undefined,
    deadlineMs: number,
    token: string | undefined,
    metadata = this.#options.metadata,
  ): RpcCallOptions {
    const options: { signal?: AbortSignal; timeoutMs?: number; metadata?: Metadata } = {};
    if (deadlineMs !== Number.POSITIVE_INFINITY) {
      options.timeoutMs = Math.max(1, deadlineMs - this.clock.now());
    }
    if (signal) options.signal = signal;
    const credentials = token === "" ? anonymousMetadata : token !== undefined && { token };
    if (credentials || metadata) options.metadata = new Metadata({ ...metadata, ...credentials });
    return options;
  }

  /**
   * Waits for a token. If this call times out or is cancelled, the shared login continues for other
   * calls.
   */
  logIn(signal: AbortSignal | undefined, deadlineMs: number): Promise<string | undefined> {
    // The login may have the same deadline as this call, and its own error is more informative.
    // The grace period lets that error arrive first.
    const timeoutMs = deadlineMs + loginGraceMs - this.clock.now();
    return this.waitFor("the login", { signal, timeoutMs }, () => this.tokens?.get());
  }

  newRetries(): Retries {
    const { attempts, minDelayMs, maxDelayMs } = this.#options.retry;
    const backoff = { initialMs: minDelayMs, maxMs: maxDelayMs, jitter: "half" } as const;
    return new Retries(
      { maxAttempts: attempts, codes: new Set([Status.UNAVAILABLE]), backoff },
      this,
    );
  }
}
