// Every unary call goes through here: its deadline, its token, its retries, and the typed error at
// the end. Invariant: a write is sent again only when it is certain that it was not executed.

import { orAborted } from "../base/async/or-aborted.ts";
import { Status, StatusError } from "../base/status.ts";
import type { Clock } from "../io/time/clock.ts";
import { waitAtMost } from "../io/time/delay.ts";
import { Metadata } from "../rpc/grpc/metadata.ts";
import type { CallOptions as RpcCallOptions } from "../rpc/grpc/types.ts";
import { Retries } from "../rpc/retry/retries.ts";
import { EtcdErrors } from "../wire/errors.ts";
import { type CallOptions, callRules, limitMsOf } from "./call-options.ts";
import type { TokenSource } from "./credentials.ts";
import { ClosedError, cancelled, timedOut, toPortalError } from "./errors.ts";
import type { Transport } from "./transport.ts";

export interface RetryOptions {
  /** How often a call is tried in all. 1 never retries. */
  readonly attempts: number;
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
}

export type Safety = "read" | "write";

export interface CallerOptions {
  readonly timeoutMs: number;
  readonly retry: RetryOptions;
}

export interface CallerDependencies {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: () => number;
  readonly tokens: TokenSource | undefined;
}

const STALE_TOKEN_TEXTS: ReadonlySet<string> = new Set([
  EtcdErrors.invalidAuthToken.message,
  EtcdErrors.authOldRevision.message,
  // Authentication was turned on after this client had found it off.
  EtcdErrors.userEmpty.message,
]);

const loginGraceMs = 50;

/** As a gateway says it, so that the certificate of the connection does not count: it is not the asker's. */
const asNobody = { "grpcgateway-accept": "*/*" };

export class Caller {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: () => number;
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

  /** Aborts when the client is closed. */
  get closeSignal(): AbortSignal {
    return this.#closing.signal;
  }

  close(): void {
    this.#closing.abort();
  }

  /** Runs `call`, again where that is safe and helps. `rules` are for calls with more options. Rejects with a PortalError. */
  async unary<Response>(
    call: (options: RpcCallOptions) => Promise<Response>,
    safety: Safety,
    given: CallOptions = {},
    rules: { read(options: CallOptions): CallOptions } = callRules,
  ): Promise<Response> {
    const options = rules.read(given);
    const deadlineMs = this.#deadlineOf(options, this.#options.timeoutMs);
    const repeatable = safety === "read" || (options.repeatable ?? false);
    let retries: Retries | undefined;
    let tokenRefreshes = 0;
    for (;;) {
      if (this.closed) throw new ClosedError("Client");
      let token: string | undefined;
      try {
        token = options.token ?? this.#tokens?.current;
        if (token === undefined && this.#tokens)
          token = await this.#logIn(this.#tokens, options.signal, deadlineMs);
        return await call(this.#rpcOptions(options.signal, deadlineMs, token));
      } catch (error) {
        if (!(error instanceof StatusError)) throw error;
        if (this.closed && error.code === Status.CANCELLED)
          throw new ClosedError("Client", { cause: error, notExecuted: error.notExecuted });
        const ownToken = options.token === undefined ? token : undefined;
        if (ownToken !== undefined && this.isStaleToken(error) && tokenRefreshes++ === 0) {
          this.#tokens?.invalidate(ownToken);
          continue;
        }
        retries ??= this.#newRetries();
        if (!retries.allows(error, repeatable)) throw toPortalError(error);
        const { signal } = options;
        if (await retries.pause({ deadlineMs, signal })) continue;
        throw signal?.aborted ? cancelled(signal) : toPortalError(error);
      }
    }
  }

  /** The replies of a call that has many. It has no time limit but the given one, and is not repeated. */
  async *stream<Response>(
    call: (options: RpcCallOptions) => AsyncIterable<Response>,
    options: CallOptions,
    metadata?: Readonly<Record<string, string>>,
  ): AsyncGenerator<Response, void> {
    if (this.closed) throw new ClosedError("Client");
    try {
      yield* call(await this.streamOptions(options, metadata));
    } catch (error) {
      this.noteStreamFailure(error);
      throw toPortalError(error);
    }
  }

  /** Options for a long-lived stream, which should fail rather than hang on a member without a leader. */
  async streamOptions(
    options: CallOptions,
    metadata?: Readonly<Record<string, string>>,
  ): Promise<RpcCallOptions> {
    const { signal, token } = options;
    const deadlineMs = this.#deadlineOf(options, Number.POSITIVE_INFINITY);
    const tokens = this.#tokens;
    const who = token ?? (tokens && (await this.#logIn(tokens, signal, deadlineMs)));
    return this.#rpcOptions(signal, deadlineMs, who, { ...metadata, hasleader: "true" });
  }

  /** Tells that a stream failed, so that a token which went stale is asked for anew. */
  noteStreamFailure(error: unknown): void {
    if (this.isStaleToken(error)) this.#tokens?.invalidateCurrent();
  }

  /** Whether a new token may help: the old one is not known any more, is of before a change, or was never asked for. */
  isStaleToken(error: unknown): boolean {
    if (this.#tokens === undefined || !(error instanceof StatusError)) return false;
    return STALE_TOKEN_TEXTS.has(error.message);
  }

  /** On our clock. Throws when it is past. */
  #deadlineOf({ timeoutMs, deadline }: CallOptions, defaultMs: number): number {
    if (!deadline) return this.clock.now() + limitMsOf(timeoutMs ?? defaultMs);
    const leftMs = Math.min(limitMsOf(timeoutMs), deadline.getTime() - this.clock.wallNow());
    if (leftMs <= 0) throw timedOut("before the call");
    return this.clock.now() + leftMs;
  }

  /** Options for one attempt. An infinite deadline sends none; the token "" is nobody's. */
  #rpcOptions(
    signal: AbortSignal | undefined,
    deadlineMs: number,
    token: string | undefined,
    metadata?: Readonly<Record<string, string>>,
  ): RpcCallOptions {
    const options: { signal?: AbortSignal; timeoutMs?: number; metadata?: Metadata } = {};
    if (deadlineMs !== Number.POSITIVE_INFINITY) {
      options.timeoutMs = Math.max(1, deadlineMs - this.clock.now());
    }
    if (signal) options.signal = signal;
    const who = token === "" ? asNobody : token !== undefined && { token };
    if (who || metadata) options.metadata = new Metadata({ ...metadata, ...who });
    return options;
  }

  /** The login goes on for other callers when this one gives up. */
  async #logIn(
    tokens: TokenSource,
    signal: AbortSignal | undefined,
    deadlineMs: number,
  ): Promise<string> {
    const login = signal ? orAborted(tokens.get(), signal) : tokens.get();
    try {
      // The login's own limit may be the same, and its failure tells more: it gets the moment to come first.
      const token = await waitAtMost(
        this.clock,
        deadlineMs + loginGraceMs - this.clock.now(),
        login,
      );
      if (token !== undefined) return token;
    } catch (error) {
      throw signal?.aborted ? cancelled(signal) : error;
    }
    throw timedOut("while waiting for the login");
  }

  #newRetries(): Retries {
    const { attempts, minDelayMs, maxDelayMs } = this.#options.retry;
    const backoff = { initialMs: minDelayMs, maxMs: maxDelayMs, jitter: "half" } as const;
    return new Retries(
      { attemptsMax: attempts, codes: new Set([Status.UNAVAILABLE]), backoff },
      this,
    );
  }
}
