// Runs the client's calls. It applies the deadline, attaches the auth token, retries failures and
// converts errors to `PortalError`.
//
// Invariant: a write is retried only if it was certainly not executed, or if the caller has marked
// it as repeatable.

import { anySignal, orAborted } from "../../base/async/abort.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { patienceFor } from "../../io/time/failover-timing.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import { Retries } from "../../rpc/retry/retries.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import { type CallOptions, callRules, toTimeLimitMs } from "../call-options.ts";
import {
  ClosedError,
  cancelled,
  isFinalFailure,
  markRefusal,
  PortalError,
  timedOut,
  toPortalError,
} from "../errors.ts";
import { CallOrder } from "./call-order.ts";
import type { TokenSource } from "./credentials.ts";
import type { Transport } from "./grpc-transport.ts";
import { OpenAttempt } from "./open-attempt.ts";
import type { Access, Stall, Turn } from "./turn.ts";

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

export type CallKind = "read" | "write";

/** Returns the options for an operation's next call. See `Caller.shareTimeLimit`. */
export type TimeLimit = () => CallOptions & { readonly timeoutMs: number };

type Send = <Request, Response>(
  stub: (request: Request, options: RpcCallOptions) => Promise<Response>,
  request: NoInfer<Request>,
  options: CallOptions,
  rules?: CallRules,
  turn?: Turn,
) => Promise<Response>;
type Limits = { readonly signal?: AbortSignal | undefined; readonly timeoutMs: number };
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

const loginGraceMs = 50;
/** Time that is reserved before the deadline for the last attempt. */
const lastAttemptMs = 50;

/**
 * Metadata for an anonymous call. It marks the call as coming from a gateway, so the server does
 * not derive a user from the connection's client certificate.
 */
const anonymousMetadata = { "grpcgateway-accept": "*/*" };

export class Caller {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: () => number;
  readonly order = new CallOrder(() => this.transport.keepsOrder?.());
  /** Closes a client that borrows its transport, if the transport's owner has been closed. */
  closeIfOrphaned: (() => void) | undefined;
  /** The latest failure to reach the server, until a call succeeds. */
  #outage: StatusError | undefined;
  readonly #options: CallerOptions;
  readonly #tokens: TokenSource | undefined;
  readonly #closing = new AbortController();

  constructor(options: CallerOptions, dependencies: CallerDependencies) {
    this.#options = options;
    this.transport = dependencies.transport;
    this.clock = dependencies.clock;
    this.random = dependencies.random;
    this.#tokens = dependencies.tokens;
  }

  get closed(): boolean {
    return this.#closing.signal.aborted;
  }

  get currentToken(): string | undefined {
    return this.#tokens?.current;
  }

  /** Aborts when the client is closed. */
  get closeSignal(): AbortSignal {
    return this.#closing.signal;
  }

  close(): void {
    this.#closing.abort();
  }

  /** Sends a request that is always safe to repeat. See `unary`. */
  readonly read: Send = (stub, request, options, rules, turn) =>
    this.unary((rpc) => stub(request, rpc), "read", options, rules, turn);

  /** Sends a request that changes the store. See `unary`. */
  readonly write: Send = (stub, request, options, rules, turn) =>
    this.unary((rpc) => stub(request, rpc), "write", options, rules, turn);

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
   * Runs `call` and retries it when that is safe and may succeed. Rejects with a `PortalError`.
   * Calls that accept more than `CallOptions` pass their own `rules`.
   */
  async unary<Response>(
    call: (options: RpcCallOptions) => Promise<Response>,
    kind: CallKind,
    rawOptions: CallOptions = {},
    rules: CallRules = callRules,
    turn?: Turn,
    earlier?: OpenAttempt,
  ): Promise<Response> {
    const options = rules.read(rawOptions);
    let deadlineMs = this.#deadlineOf(options, this.#options.timeoutMs);
    const { signal } = options;
    const repeatable = kind === "read" || (options.repeatable ?? false);
    let retries: Retries | undefined;
    let tokenRefreshes = 0;
    let lastFailure: StatusError | undefined = earlier;
    for (;;) {
      if (this.closed)
        throw new ClosedError("Client", { notExecuted: lastFailure?.notExecuted ?? true });
      const token = options.token ?? this.#tokens?.current;
      try {
        // Nothing is awaited between these checks and the request, so each wait repeats them all.
        if (token === undefined && this.#tokens)
          await this.#logIn(this.#tokens, signal, deadlineMs);
        // The writes under a lock have their own limits. A release that timed out with them would keep
        // the lock, so the wait does not count toward its limit.
        else if (turn?.access.heldSince && !this.order.isReady(turn)) {
          const leftMs = deadlineMs - this.clock.now();
          deadlineMs = await this.order.whenReady(turn).then(() => this.clock.now() + leftMs);
        } else if (turn && !this.order.isReady(turn))
          await this.waitForTurn(turn, { signal, timeoutMs: deadlineMs - this.clock.now() });
        else if (turn && this.order.isOvertaken(turn)) throw overtaken(lastFailure);
        else {
          if (lastFailure?.notExecuted === false) options.onResend?.();
          const rpc = this.#rpcOptions(signal, deadlineMs, token);
          const response = await this.#send(call, rpc, kind, repeatable, turn);
          this.#outage = undefined;
          if (turn?.access.kind === "write") this.#finishWrite(turn, rpc, deadlineMs);
          return response;
        }
      } catch (failure) {
        if (failure instanceof OpenAttempt)
          return this.#readAgain(failure, call, options, deadlineMs, turn);
        const error = markRefusal(failure);
        if (!(error instanceof StatusError)) throw error;
        const mayRepeat = repeatable && error.code === Status.UNAVAILABLE;
        if (turn && (mayRepeat || isFinalFailure(error))) this.order.markUnsent(turn);
        if (this.closed && error.code === Status.CANCELLED)
          throw new ClosedError("Client", { cause: error, notExecuted: error.notExecuted });
        const ownToken = options.token === undefined ? token : undefined;
        if (ownToken !== undefined && this.isStaleToken(error) && tokenRefreshes++ === 0) {
          this.#tokens?.invalidate(ownToken);
          continue;
        }
        // The time ran out while this attempt was connecting. The earlier failure names the cause.
        if (lastFailure && error.notExecuted && error.code === Status.DEADLINE_EXCEEDED)
          throw toPortalError(lastFailure);
        if (error.notExecuted && error.code === Status.UNAVAILABLE) this.#outage = error;
        retries ??= this.#newRetries();
        if (!retries.allows(error, repeatable)) throw toPortalError(error);
        // Once an attempt may have been executed, no later failure may claim the opposite.
        if (lastFailure?.notExecuted !== false || !error.notExecuted) lastFailure = error;
        if (await this.#pause(retries, deadlineMs, signal)) continue;
        throw signal?.aborted ? cancelled(signal) : toPortalError(lastFailure);
      }
    }
  }

  #readAgain<Response>(
    earlier: OpenAttempt,
    call: (options: RpcCallOptions) => Promise<Response>,
    options: CallOptions,
    deadlineMs: number,
    turn: Turn | undefined,
  ): Promise<Response> {
    const { token, onResend } = options;
    const timeoutMs = Math.max(1, deadlineMs - this.clock.now());
    return earlier.race((signal) => {
      const remaining = { token, onResend, signal, timeoutMs } as CallOptions;
      return this.unary(call, "read", remaining, callRules, turn, earlier);
    }, options.signal);
  }

  /** Makes one attempt. If its member goes silent, only a repeatable call leaves it. */
  #send<Response>(
    call: (options: RpcCallOptions) => Promise<Response>,
    rpc: RpcCallOptions,
    kind: CallKind,
    repeatable: boolean,
    turn: Turn | undefined,
  ): Promise<Response> {
    const { failover } = this.transport;
    if (turn) this.order.markSent(turn);
    if (failover === undefined) return call(rpc);
    const ends: (() => void)[] = [];
    const shouldResend = () => {
      if (turn && !repeatable)
        ends.push(this.order.delay(turn, "member"), this.order.stall(turn, "line"));
      return repeatable;
    };
    const patienceMs = patienceFor(rpc.timeoutMs ?? Number.POSITIVE_INFINITY);
    const staysOpen = kind === "read";
    const response = failover.track(() => call(rpc), { patienceMs, staysOpen, shouldResend });
    return response.finally(() => ends.map((end) => end()));
  }

  #finishWrite(turn: Turn, { timeoutMs }: RpcCallOptions, deadlineMs: number): void {
    if (turn.later.size > 0 && timeoutMs !== undefined) {
      const leftMs = deadlineMs - this.clock.now();
      this.order.reportPace(turn, timeoutMs - leftMs, leftMs);
    }
    this.order.finish(turn);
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
    return (toPortalError(this.#outage) as PortalError) ?? timedOut(`while waiting for ${what}`);
  }

  /**
   * Waits for the next attempt, and returns false if there is none. A backoff that would outlast the
   * deadline is shortened, so that a server that starts late is still reached.
   */
  async #pause(retries: Retries, deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    if (!retries.hasMore) return false;
    const leftMs = deadlineMs - this.clock.now();
    const isLast = leftMs <= 2 * lastAttemptMs;
    const delayMs = isLast ? leftMs : Math.min(retries.nextDelayMs(), leftMs - lastAttemptMs);
    await this.#sleep(delayMs, signal);
    retries.count();
    // A member that asks its clients to leave answers faster than another one can be connected. The
    // last attempt therefore waits for the move, but keeps half of the remaining time for itself.
    const departure = this.transport.failover?.departure;
    if (departure && !retries.hasMore)
      await this.#sleep((deadlineMs - this.clock.now()) / 2, signal, departure);
    return !isLast && !signal?.aborted;
  }

  /** Resolves early if a signal aborts or the client is closed. */
  async #sleep(delayMs: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
    const wait = anySignal([...signals, this.closeSignal]);
    await delay(this.clock, delayMs, wait.signal);
    wait.dispose();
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
    const tokens = this.#tokens;
    const credentials = token ?? (tokens && (await this.#logIn(tokens, signal, deadlineMs)));
    const allMetadata = { hasleader: "true", ...this.#options.metadata, ...metadata };
    return this.#rpcOptions(signal, deadlineMs, credentials, allMetadata);
  }

  /** Records a stream failure. If a stale token caused it, the next call logs in again. */
  recordStreamFailure(error: unknown): void {
    if (this.isStaleToken(error)) this.#tokens?.invalidateCurrent();
  }

  /**
   * Reports whether logging in again may fix `error`: the token is unknown, predates an auth change
   * or is missing.
   */
  isStaleToken(error: unknown): boolean {
    if (this.#tokens === undefined || !(error instanceof StatusError)) return false;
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
  #rpcOptions(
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
  #logIn(tokens: TokenSource, signal: AbortSignal | undefined, deadlineMs: number) {
    // The login may have the same deadline as this call, and its own error is more informative.
    // The grace period lets that error arrive first.
    const timeoutMs = deadlineMs + loginGraceMs - this.clock.now();
    return this.waitFor("the login", { signal, timeoutMs }, () => tokens.get());
  }

  #newRetries(): Retries {
    const { attempts, minDelayMs, maxDelayMs } = this.#options.retry;
    const backoff = { initialMs: minDelayMs, maxMs: maxDelayMs, jitter: "half" } as const;
    return new Retries(
      { maxAttempts: attempts, codes: new Set([Status.UNAVAILABLE]), backoff },
      this,
    );
  }
}

function overtaken(cause: StatusError | undefined): PortalError {
  const text =
    "Cannot retry the write: a later write has gone first. Repeat it if it still applies";
  return new PortalError(Status.ABORTED, text, { cause, notExecuted: cause?.notExecuted ?? true });
}
