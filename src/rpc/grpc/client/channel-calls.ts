// Starts a channel's calls and counts their results. It combines each call's options with the
// method config, and gives the call its headers and a connection. A call without credentials,
// callbacks or a service config takes a fast path.

import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { ClientHttp2Session, HeaderList, PreparedHeaders } from "../../http2/types.ts";
import { RetryThrottle } from "../../retry/retries.ts";
import { withCallerContext } from "../balancer/guarded-balancer.ts";
import type {
  CallCredentials,
  CallOptions,
  ClientCallHandle,
  ClientCallListener,
} from "../client-types.ts";
import { DeadlineWheel } from "../deadline-wheel.ts";
import { channelClosing, failureOf } from "../failure.ts";
import { Metadata } from "../metadata.ts";
import { textOf } from "../rpc-error.ts";
import type { MethodRules, ServiceConfig } from "../service-config/service-config.ts";
import type { MethodInfo } from "../types.ts";
import { deadlineOf } from "./call-options.ts";
import {
  bindToCallerContext,
  CallerContextListener,
  skipsContext,
} from "./caller-context-listener.ts";
import type { ChannelOptions } from "./channel-options.ts";
import { type CallOwner, ClientCall } from "./client-call.ts";
import { type Connections, tooManyPending } from "./connections.ts";
import { FinishListener } from "./forwarding-listener.ts";
import type { ResponseRules } from "./outcome.ts";
import { RequestHeaders } from "./request-headers.ts";
import { RetryingCall, type RetryingCallDependencies } from "./retrying-call.ts";
import { type StartedCall, UnresolvedCall } from "./unresolved-call.ts";

export interface ChannelCallsDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly connections: Connections;
  readonly responses: ResponseRules;
  readonly headers: readonly string[];
}

const mebibyte = 1024 * 1024;

export class ChannelCalls implements CallOwner {
  readonly deadlines: DeadlineWheel;
  readonly budget: ByteBudget;
  readonly streamHighWaterBytes: number;
  readonly responses: ResponseRules;
  started = 0;
  succeeded = 0;
  failed = 0;
  /** When the last call started, on the monotonic clock. */
  lastStartedMs = 0;
  readonly #options: ChannelOptions;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #connections: Connections;
  readonly #headers: RequestHeaders;
  readonly #retryBuffer: ByteBudget;
  /**
   * The owner of the individual attempts of a retried call. Unlike this object, it does not count
   * them as calls.
   */
  readonly #attemptOwner: CallOwner;
  #throttle: RetryThrottle | undefined;
  /** Calls that are waiting for their credentials. */
  readonly #awaitingCredentials = new Set<ClientCall>();
  /** Calls that have a retry or hedging policy. */
  readonly #retrying = new Set<RetryingCall>();
  /** Calls that are waiting for the resolver's first result. */
  readonly #unresolved = new Set<UnresolvedCall>();

  constructor(options: ChannelOptions, dependencies: ChannelCallsDependencies) {
    const { clock, random, connections, headers } = dependencies;
    this.#options = options;
    this.#clock = clock;
    this.responses = dependencies.responses;
    this.#random = random;
    this.#connections = connections;
    this.deadlines = new DeadlineWheel(clock);
    this.streamHighWaterBytes = options.streamHighWaterBytes ?? 65_536;
    const { authority, userAgent = "grpc-portal/0.1" } = options;
    this.#headers = new RequestHeaders(clock, authority, ["user-agent", userAgent, ...headers]);
    this.budget = new ByteBudget(Math.max(256 * mebibyte, options.maxReceiveMessageBytes ?? 0));
    this.#retryBuffer = new ByteBudget(options.retryBytesMax ?? 16 * mebibyte);
    this.#attemptOwner = {
      deadlines: this.deadlines,
      budget: this.budget,
      responses: this.responses,
      streamHighWaterBytes: this.streamHighWaterBytes,
      nowMs: () => clock.now(),
      headersFor: (call, session) => this.headersFor(call, session),
      place: (call) => this.place(call),
      waitReasonOf: (call) => this.waitReasonOf(call),
      isGraceExpired: () => this.isGraceExpired(),
      onFinished: (call, code) => {
        connections.onCallEnded(call, code);
        this.#awaitingCredentials.delete(call);
      },
    };
  }

  /**
   * Starts a call whose options are already validated. `outermost` is the caller's own listener
   * when `listener` may belong to an interceptor.
   */
  start(
    method: MethodInfo,
    callOptions: CallOptions,
    listener: ClientCallListener,
    outermost?: ClientCallListener,
  ): ClientCallHandle {
    const options = this.#options.balancers ? withCallerContext(callOptions) : callOptions;
    this.started++;
    const { credentials } = "credentials" in options ? options : this.#options;
    if (options.onFinish === undefined && credentials === undefined && skipsContext(listener)) {
      return this.#start(method, options, listener);
    }
    const reporter =
      options.onFinish && new FinishListener(method, listener, options.onFinish, this.#clock);
    const contextListener = new CallerContextListener(reporter ?? listener, outermost);
    const own = credentials && { credentials: bindToCallerContext(credentials) };
    const call = this.#start(method, own ? { ...options, ...own } : options, contextListener);
    contextListener.call = call;
    if (reporter !== undefined) reporter.call = call;
    return call;
  }

  /** Number of calls that are still waiting for a connection. */
  get waiting(): number {
    return this.#connections.pendingCalls + this.#unresolved.size;
  }

  /**
   * Starts the calls that were waiting for the resolver. If resolution failed, wait-for-ready calls
   * keep waiting.
   */
  onResolverUpdate(): void {
    const { isResolved } = this.#connections;
    for (const call of [...this.#unresolved]) {
      if (!isResolved && call.waitsForReady) continue;
      if (!this.#unresolved.delete(call)) continue;
      call.begin();
      this.#connections.leave();
    }
  }

  /**
   * Cancels the calls that are waiting for the resolver, for credentials or for a retry. Called
   * when the channel closes.
   */
  stopWaiting(): void {
    for (const call of [...this.#unresolved]) call.abort(channelClosing);
    for (const call of [...this.#awaitingCredentials]) call.finish(channelClosing);
    for (const call of [...this.#retrying]) call.stopRetrying(channelClosing);
  }

  nowMs(): number {
    return this.#clock.now();
  }

  place(call: ClientCall): void {
    const { credentials } = call.options;
    if (credentials === undefined || call.authorization !== undefined) {
      this.#connections.place(call);
    } else {
      void this.#authorize(call, credentials);
    }
  }

  waitReasonOf(call: ClientCall): string {
    return this.#awaitingCredentials.has(call)
      ? "still waiting for the call's credentials"
      : this.#connections.waitReason;
  }

  isGraceExpired(): boolean {
    return this.#connections.isGraceExpired;
  }

  headersFor(call: ClientCall, session: ClientHttp2Session): HeaderList | PreparedHeaders {
    return this.#headers.for(call, session);
  }

  onFinished(call: ClientCall, code: StatusCode): void {
    this.#count(code);
    this.#connections.onCallEnded(call, code);
    if (call.options.credentials !== undefined) this.#awaitingCredentials.delete(call);
  }

  #begin(
    owner: CallOwner,
    method: MethodInfo,
    options: CallOptions,
    listener: ClientCallListener,
  ): ClientCall {
    const nowMs = this.#clock.now();
    this.lastStartedMs = nowMs;
    const { maxReceiveMessageBytes = 4 * mebibyte, maxSendMessageBytes = 0x7fffffff } =
      this.#options;
    const limits = {
      maxReceiveBytes: options.maxReceiveMessageBytes ?? maxReceiveMessageBytes,
      maxSendBytes: options.maxSendMessageBytes ?? maxSendMessageBytes,
    };
    const deadlineMs = deadlineOf(options, this.#clock, nowMs);
    const call = new ClientCall(owner, method, options, limits, deadlineMs, listener);
    this.#connections.enter(nowMs);
    call.start(nowMs);
    return call;
  }

  #start(method: MethodInfo, options: CallOptions, listener: ClientCallListener): StartedCall {
    const { serviceConfig, isResolved } = this.#connections;
    if (!isResolved || serviceConfig !== undefined) {
      return this.#startWhenResolved(method, options, listener);
    }
    return this.#begin(this, method, options, listener);
  }

  #startWhenResolved(
    method: MethodInfo,
    options: CallOptions,
    listener: ClientCallListener,
  ): StartedCall {
    const connections = this.#connections;
    // Literal addresses resolve synchronously.
    if (!connections.isResolved) connections.connect();
    const { isResolved, state, serviceConfig } = connections;
    const waitsForReady =
      options.waitForReady ?? serviceConfig?.rulesFor(method)?.waitForReady ?? false;
    const failsNow = state === "SHUTDOWN" || (state === "TRANSIENT_FAILURE" && !waitsForReady);
    if (isResolved || failsNow) return this.#startWithConfig(method, options, listener);
    const nowMs = this.#clock.now();
    this.lastStartedMs = nowMs;
    const call = new UnresolvedCall(
      options,
      deadlineOf(options, this.#clock, nowMs),
      waitsForReady,
      listener,
      {
        deadlines: this.deadlines,
        streamHighWaterBytes: this.streamHighWaterBytes,
        waitReason: () => connections.waitReason,
        start: (resolvedOptions) => this.#startWithConfig(method, resolvedOptions, listener),
        onAborted: (code) => {
          this.#count(code);
          if (this.#unresolved.delete(call)) connections.leave();
        },
      },
    );
    if (this.#unresolved.size >= (this.#options.pendingCallsMax ?? 10_000)) {
      queueMicrotask(() => call.abort(tooManyPending));
    } else {
      this.#unresolved.add(call);
      connections.enter(nowMs);
    }
    return call;
  }

  #startWithConfig(
    method: MethodInfo,
    options: CallOptions,
    listener: ClientCallListener,
  ): ClientCall | RetryingCall {
    const rules = this.#connections.serviceConfig?.rulesFor(method);
    const configured = rules === undefined ? options : this.#withMethodConfig(options, rules);
    const repeat = rules?.attemptPolicy;
    if (repeat === undefined) return this.#begin(this, method, configured, listener);
    const dependencies: RetryingCallDependencies = {
      clock: this.#clock,
      random: this.#random,
      deadlines: this.deadlines,
      retryBuffer: this.#retryBuffer,
      maxRetryBytesPerCall: this.#options.retryBytesPerCallMax ?? mebibyte,
      throttle: this.#throttleOf(this.#connections.serviceConfig?.retryThrottling),
      start: (attemptOptions, attempt) =>
        this.#begin(this.#attemptOwner, method, attemptOptions, attempt),
      onFinished: (code) => {
        this.#count(code);
        this.#retrying.delete(call);
      },
    };
    const deadlineMs = deadlineOf(configured, this.#clock);
    const call = new RetryingCall(repeat, configured, deadlineMs, listener, dependencies);
    this.#retrying.add(call);
    call.begin();
    return call;
  }

  /**
   * Merges the method config into the call's options. The stricter limit wins, and the call's own
   * `waitForReady` takes precedence.
   */
  #withMethodConfig(own: CallOptions, rules: MethodRules): CallOptions {
    const { timeoutMs, waitForReady, maxSendBytes, maxReceiveBytes } = rules;
    const channel = this.#options;
    return {
      ...own,
      ...(timeoutMs !== undefined && {
        timeoutMs: Math.min(timeoutMs, own.timeoutMs ?? timeoutMs),
      }),
      ...(waitForReady !== undefined && { waitForReady: own.waitForReady ?? waitForReady }),
      ...(maxSendBytes !== undefined && {
        maxSendMessageBytes: Math.min(
          maxSendBytes,
          own.maxSendMessageBytes ?? channel.maxSendMessageBytes ?? maxSendBytes,
        ),
      }),
      ...(maxReceiveBytes !== undefined && {
        maxReceiveMessageBytes: Math.min(
          maxReceiveBytes,
          own.maxReceiveMessageBytes ?? channel.maxReceiveMessageBytes ?? maxReceiveBytes,
        ),
      }),
    };
  }

  /**
   * Returns the channel's retry throttle. It keeps its token count until the service config changes
   * its parameters.
   */
  #throttleOf(config: ServiceConfig["retryThrottling"]): RetryThrottle | undefined {
    const { maxTokens, tokenRatio } = this.#throttle ?? {};
    if (config?.maxTokens !== maxTokens || config?.tokenRatio !== tokenRatio) {
      this.#throttle = config && new RetryThrottle(config);
    }
    return this.#throttle;
  }

  async #authorize(call: ClientCall, credentials: CallCredentials): Promise<void> {
    if (this.#awaitingCredentials.size >= (this.#options.pendingCallsMax ?? 10_000)) {
      call.finishLater(
        failureOf(Status.RESOURCE_EXHAUSTED, "too many calls are waiting for their credentials"),
      );
      return;
    }
    this.#awaitingCredentials.add(call);
    try {
      const authorization = await credentials(call.method);
      this.#awaitingCredentials.delete(call);
      if (call.ended) return;
      if (authorization !== undefined) call.authorization = Metadata.from(authorization);
      this.#connections.place(call);
    } catch (error) {
      const code = error instanceof StatusError ? error.code : Status.UNAUTHENTICATED;
      call.finish(failureOf(code, `cannot get the call's credentials: ${textOf(error)}`));
    }
  }

  #count(code: StatusCode): void {
    if (code === Status.OK) this.succeeded++;
    else this.failed++;
  }
}
