// The transport-independent part of an outgoing call: the deadline, headers, values inherited from
// the current call, middleware, reply validation and the fallback.

import { inOwnContext } from "../../base/async/call-context.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { type Call, currentCall, requestsAreStreamed } from "../call/call.ts";
import { abortReason, CallDeadline } from "../call/call-deadline.ts";
import { bindToCurrentContext, mapEach, untilAborted } from "../call/message-streams.ts";
import { type Middleware, runMiddleware } from "../call/middleware.ts";
import { jsonCodec } from "../codec/json-codec.ts";
import { checkReceived } from "../contract/check-received.ts";
import type { Endpoint } from "../contract/contract.ts";
import { headerEntries } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";
import type { CallOptions, StreamOptions } from "./client.ts";

/** The options that network clients and local clients share. */
export interface OutgoingOptions {
  /**
   * Default timeout of a call, including retries. It does not apply to calls with streamed replies.
   * Default 30,000.
   */
  readonly timeoutMs?: number;
  /** Middleware around every outgoing call, outermost first. */
  readonly middleware?: readonly Middleware[];
  /**
   * Names of headers to forward from the call being handled, such as "authorization". Default:
   * none.
   */
  readonly forwardHeaders?: readonly string[];
  /** Whether to validate replies against the contract. Default true. */
  readonly checkReplies?: boolean;
}

/**
 * These headers are always forwarded, so that a trace stays connected across services that do not
 * trace.
 */
const traceHeaders = ["traceparent", "tracestate"];

export class OutgoingCalls {
  readonly #timeoutMs: number;
  readonly #middleware: readonly Middleware[];
  readonly #forwarded: readonly string[];
  readonly #checksReplies: boolean;
  readonly #clock: Clock;

  constructor(options: OutgoingOptions, clock: Clock = systemClock) {
    this.#timeoutMs = options.timeoutMs ?? 30_000;
    this.#middleware = options.middleware ?? [];
    const forwarded = (options.forwardHeaders ?? []).map((name) => name.toLowerCase());
    this.#forwarded = [...traceHeaders, ...forwarded];
    this.#checksReplies = options.checkReplies ?? true;
    this.#clock = clock;
  }

  async call(
    endpoint: Endpoint,
    request: unknown,
    options: CallOptions,
    send: (call: Call, time: CallDeadline) => Promise<unknown>,
  ): Promise<unknown> {
    using time = this.#deadlineOf(endpoint, options, this.#timeoutMs);
    const call = this.#callOf(endpoint, request, options, time);
    const last = async () => this.#check(endpoint, await send(call, time));
    try {
      return await time.limit(inOwnContext(runMiddleware, undefined, this.#middleware, call, last));
    } catch (error) {
      const { fallback, signal } = options;
      const canFallBack = error instanceof StatusError && signal?.aborted !== true;
      if (fallback === undefined || !canFallBack) {
        throw currentCall() === undefined
          ? error
          : await markIfInvalidRequest(endpoint, call, error);
      }
      return fallback(error);
    }
  }

  async *stream(
    endpoint: Endpoint,
    request: unknown,
    options: StreamOptions,
    open: (call: Call, time: CallDeadline) => AsyncIterable<unknown>,
  ): AsyncGenerator<unknown> {
    using time = this.#deadlineOf(endpoint, options, Number.POSITIVE_INFINITY);
    const call = this.#callOf(endpoint, request, options, time);
    const last = async () => mapEach(open(call, time), (message) => this.#check(endpoint, message));
    const running = inOwnContext(runMiddleware, undefined, this.#middleware, call, last);
    try {
      const replies = await time.limit(running);
      yield* untilAborted(replies as AsyncIterable<unknown>, time.signal);
    } catch (error) {
      throw currentCall() === undefined ? error : await markIfInvalidRequest(endpoint, call, error);
    }
  }

  /** Returns the outgoing headers, including the ones forwarded from the call being handled. */
  headersFor(explicit: Headers = {}): Record<string, string> {
    const headers: Record<string, string> = {};
    const handled = currentCall()?.headers;
    for (const name of this.#forwarded) {
      const value = handled?.[name];
      if (value !== undefined) headers[name] = value;
    }
    for (const [name, value] of headerEntries(explicit)) headers[name.toLowerCase()] = value;
    return headers;
  }

  #deadlineOf(endpoint: Endpoint, options: StreamOptions, defaultMs: number): CallDeadline {
    const handled = currentCall();
    const leftMs = handled?.timeLeftMs() ?? Number.POSITIVE_INFINITY;
    const what = `${endpoint.service}/${endpoint.name}`;
    const timeoutMs = Math.min(options.timeoutMs ?? defaultMs, leftMs);
    if (Number.isNaN(timeoutMs)) {
      const text = `Cannot call ${what}: its timeoutMs is ${options.timeoutMs}; pass a number of milliseconds`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    const ended = handled && endedError(what, handled);
    const signals = [options.signal, ended ? AbortSignal.abort(ended) : handled?.signal];
    return new CallDeadline({ what, timeoutMs, signals }, this.#clock);
  }

  #callOf(endpoint: Endpoint, request: unknown, options: StreamOptions, time: CallDeadline): Call {
    const isStreamed = requestsAreStreamed(endpoint.kind);
    return {
      side: "client",
      service: endpoint.service,
      endpoint: endpoint.name,
      kind: endpoint.kind,
      request: isStreamed ? bindToCurrentContext(request as AsyncIterable<unknown>) : request,
      headers: this.headersFor(options.headers),
      replyHeaders: {},
      signal: time.signal,
      timeLeftMs: () => time.leftMs(),
      peer: "",
    };
  }

  #check(endpoint: Endpoint, reply: unknown): Promise<unknown> {
    const schema = this.#checksReplies ? endpoint.response : undefined;
    const what = `The reply of ${endpoint.service}/${endpoint.name} does not match the contract`;
    return checkReceived(schema, reply, Status.INTERNAL, what);
  }
}

/** Returns the error for a call that would inherit the end of `handled`, if that has ended. */
function endedError(what: string, handled: Call): StatusError | undefined {
  const cause = handled.signal.aborted ? abortReason(handled.signal) : undefined;
  if (cause === undefined && handled.timeLeftMs() > 0) return undefined;
  const request =
    handled.endpoint === "" ? handled.service : `${handled.service}/${handled.endpoint}`;
  const why = cause?.message ?? "its deadline has passed";
  const text = `Cannot call ${what}: the request to ${request} that it belongs to has ended (${why}). Wrap work that must outlive a request in detached()`;
  return new StatusError(cause?.code ?? Status.DEADLINE_EXCEEDED, text, { cause });
}

/**
 * Marks the error as `notExecuted` if the request violates the contract, since no handler can have
 * run. The server does not send that flag, so the request is validated again locally.
 */
async function markIfInvalidRequest(
  endpoint: Endpoint,
  call: Call,
  error: unknown,
): Promise<unknown> {
  const isRefusal = error instanceof StatusError && error.code === Status.INVALID_ARGUMENT;
  if (!isRefusal || error.notExecuted || requestsAreStreamed(endpoint.kind) || !endpoint.request)
    return error;
  const { code, message } = error;
  const check = async () => {
    const request = jsonCodec.decode(jsonCodec.encode(call.request));
    await checkReceived(endpoint.request, request, code, "");
  };
  return check().then(
    () => error,
    () => new StatusError(code, message, { cause: error, notExecuted: true }),
  );
}
