// Every unary call goes through here: its deadline, its token, its retries, and the typed error at
// the end. Invariant: a write is sent again only when it is certain that it was not executed.

import { Status, StatusError } from "../base/status.ts";
import type { Clock } from "../io/clock.ts";
import { Metadata } from "../rpc/grpc/metadata.ts";
import type { CallOptions as RpcCallOptions } from "../rpc/grpc/types.ts";
import { Retries } from "../rpc/retry/retries.ts";
import { EtcdErrors } from "../wire/errors.ts";
import type { TokenSource } from "./credentials.ts";
import { ClosedError, PortalError, toPortalError } from "./errors.ts";
import type { Transport } from "./transport.ts";

/** What every call of the client takes. */
export interface CallOptions {
  /** Ends the call with CANCELLED when it aborts. */
  readonly signal?: AbortSignal;
  /** For the whole call, retries included. 0 waits for ever. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** Makes the call as somebody else than the client: a token of `auth.authenticate`, "" for nobody. */
  readonly token?: string;
  /** Doing it twice is the same as once: also tried again when it may have been executed. */
  readonly repeatable?: boolean;
}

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

/** As a gateway says it, so that the certificate of the connection does not count: it is not the asker's. */
const asNobody = { "grpcgateway-accept": "*/*" };

export class Caller {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: () => number;
  readonly #options: CallerOptions;
  readonly #tokens: TokenSource | undefined;
  #closed = false;

  constructor(options: CallerOptions, dependencies: CallerDependencies) {
    this.#options = options;
    this.transport = dependencies.transport;
    this.clock = dependencies.clock;
    this.random = dependencies.random;
    this.#tokens = dependencies.tokens;
  }

  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
  }

  /** Runs `call`, again where that is safe and helps. Rejects with a PortalError. */
  async unary<Response>(
    call: (options: RpcCallOptions) => Promise<Response>,
    safety: Safety,
    options: CallOptions = {},
  ): Promise<Response> {
    const { clock } = this;
    const timeoutMs = options.timeoutMs ?? this.#options.timeoutMs;
    const deadlineMs = timeoutMs > 0 ? clock.now() + timeoutMs : Number.POSITIVE_INFINITY;
    const repeatable = safety === "read" || (options.repeatable ?? false);
    let retries: Retries | undefined;
    let tokenRefreshes = 0;
    for (;;) {
      if (this.#closed) throw new ClosedError("Client");
      let token: string | undefined;
      try {
        token = options.token ?? (await this.#tokens?.get());
        return await call(this.rpcOptions(options.signal, deadlineMs, token));
      } catch (error) {
        if (!(error instanceof StatusError)) throw error;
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

  /** Options for one attempt. An infinite deadline sends none; the token "" is nobody's. */
  rpcOptions(
    signal: AbortSignal | undefined,
    deadlineMs: number,
    token: string | undefined,
    metadata: Readonly<Record<string, string>> = {},
  ): RpcCallOptions {
    const who = token === "" ? asNobody : token !== undefined && { token };
    const withToken = { ...metadata, ...who };
    return {
      ...(signal && { signal }),
      // A deadline in the past still makes a call that ends with DEADLINE_EXCEEDED.
      ...(deadlineMs !== Number.POSITIVE_INFINITY && {
        timeoutMs: Math.max(1, deadlineMs - this.clock.now()),
      }),
      ...(Object.keys(withToken).length > 0 && { metadata: new Metadata(withToken) }),
    };
  }

  /** Options for a long-lived stream, which should fail rather than hang on a member without a leader. */
  async streamOptions(signal?: AbortSignal, asToken?: string): Promise<RpcCallOptions> {
    const token = asToken ?? (await this.#tokens?.get());
    return this.rpcOptions(signal, Number.POSITIVE_INFINITY, token, { hasleader: "true" });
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

  #newRetries(): Retries {
    const { attempts, minDelayMs, maxDelayMs } = this.#options.retry;
    const backoff = { initialMs: minDelayMs, maxMs: maxDelayMs, jitter: "half" } as const;
    return new Retries(
      { attemptsMax: attempts, codes: new Set([Status.UNAVAILABLE]), backoff },
      this,
    );
  }
}

function cancelled(signal: AbortSignal): PortalError {
  return new PortalError(Status.CANCELLED, "Call was cancelled by its signal", {
    cause: signal.reason,
  });
}
