// A channel is one logical connection to a service that has one or more endpoints. It connects on
// the first call, reconnects after a lost connection, and queues a bounded number of calls
// meanwhile. If no endpoint is reachable, calls fail with UNAVAILABLE unless they wait for ready.

import { AsyncResource } from "node:async_hooks";
import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { Kind, withoutNullish } from "../../../base/options/option-rules.ts";
import { Status } from "../../../base/status.ts";
import { systemNetwork } from "../../../io/net/network.ts";
import { readEnvironment } from "../../../io/platform/environment.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import type {
  CallOptions,
  ChannelState,
  ClientCallHandle,
  ClientCallListener,
  StartCall,
} from "../client-types.ts";
import { channelClosing } from "../failure.ts";
import { withKeepaliveDefaults } from "../keepalive.ts";
import { methodInfoOf } from "../method-info.ts";
import { checkArgument, graceMsOf, grpcOptionRules } from "../option-kinds.ts";
import { chooseResolver } from "../resolver/choose-resolver.ts";
import { RpcError } from "../rpc-error.ts";
import { createConnector, defaultConnectTimeoutMs } from "../subchannel/connector.ts";
import { ProxyChoice } from "../subchannel/proxy-choice.ts";
import type { StateHistoryStatistics } from "../subchannel/state-history.ts";
import { connectionBackoff } from "../subchannel/subchannel.ts";
import type { Endpoint } from "../target.ts";
import type { MethodInfo } from "../types.ts";
import { deadlineKind, deadlineOf, optionsOf, timeoutKind } from "./call-options.ts";
import { ChannelCalls } from "./channel-calls.ts";
import { type ChannelDependencies, type ChannelOptions, channelRules } from "./channel-options.ts";
import { Connections } from "./connections.ts";
import { intercepted } from "./interceptors.ts";
import { standardResponseRules } from "./outcome.ts";
import type { SubchannelStatistics } from "./subchannels.ts";
import { UnaryListener } from "./unary-listener.ts";

export type { ChannelDependencies, ChannelOptions } from "./channel-options.ts";

/** A channel's call counters and the state of its connections. */
export interface ChannelStatistics extends StateHistoryStatistics {
  /** The target that was passed to the constructor. Several addresses are joined with commas. */
  readonly target: string;
  /** The connectivity when the statistics were taken. */
  readonly state: ChannelState;
  /** Number of calls so far, including those in flight. */
  readonly callsStarted: number;
  /** Number of calls that ended with OK. */
  readonly callsSucceeded: number;
  /** Number of calls that ended with a status other than OK. */
  readonly callsFailed: number;
  /** Number of calls that are still waiting for a connection. */
  readonly callsWaiting: number;
  /**
   * When the last call started, in milliseconds since the Unix epoch. Undefined before the first
   * call.
   */
  readonly lastCallStartedMs: number | undefined;
  /**
   * Why the last name resolution failed or its service config was rejected, or "" if it succeeded.
   */
  readonly resolutionError: string;
  /** Bytes held for partially received messages. */
  readonly bufferedBytes: number;
  /** One entry for each resolved endpoint. */
  readonly subchannels: readonly SubchannelStatistics[];
}

/** Limits how long `Channel.waitForReady` and `Channel.watchState` wait. */
export interface WaitOptions {
  /** Time limit for the wait, measured from now. By default there is no limit. */
  readonly timeoutMs?: number;
  /** When to stop waiting, as a Date or in milliseconds since the Unix epoch. */
  readonly deadline?: Date | number;
  /** Ends the wait with CANCELLED when it aborts. */
  readonly signal?: AbortSignal;
}

const waitRules = grpcOptionRules<WaitOptions>("waiting for a channel", {
  timeoutMs: timeoutKind,
  deadline: deadlineKind,
  signal: Kind.signal,
});
const bytesKind = { wanted: "a Uint8Array", accepts: ArrayBuffer.isView };
const stateKind = Kind.oneOf("IDLE", "CONNECTING", "READY", "TRANSIENT_FAILURE", "SHUTDOWN");

/** A logical connection to one or more endpoints, which connects and reconnects automatically. */
export class Channel {
  readonly #target: string;
  readonly #clock: Clock;
  readonly #connections: Connections;
  readonly #calls: ChannelCalls;
  readonly #start: StartCall;
  readonly #notifyStateChange: (state: ChannelState) => void;
  /** Wakes its waiters at every state change. */
  readonly #changed = new Wakeup();

  /**
   * Creates a channel, which connects on its first call.
   *
   * `target` is an address or a service name. It can be `host:port` or `dns:///host:port` (all
   * addresses of the host), or use the scheme `ipv4:`, `ipv6:`, `unix:` or `unix-abstract:`, or a
   * scheme from the `resolvers` option. The default port is 443. It can also be an array of
   * addresses, each with a port.
   *
   * Throws a StatusError INVALID_ARGUMENT if the target or an option is invalid.
   */
  constructor(
    target: string | readonly string[],
    userOptions: ChannelOptions = {},
    dependencies: ChannelDependencies = {},
  ) {
    const options = withoutNullish(channelRules.read(userOptions));
    const { clock = systemClock, random = Math.random, network = systemNetwork } = dependencies;
    const proxies = new ProxyChoice(options.proxy, dependencies.environment ?? readEnvironment());
    const { responses = standardResponseRules, withHandshake = (plain) => plain } = dependencies;
    const networkFor = (endpoint: Endpoint) => withHandshake(proxies.networkFor(endpoint, network));
    const isProxied = (endpoint: Endpoint) => proxies.covers(endpoint);
    this.#target = String(target);
    this.#notifyStateChange = AsyncResource.bind((state) =>
      invokeCallback(options.onStateChange, state),
    );
    this.#clock = clock;
    const { hostNames, textRecords, headers = [] } = dependencies;
    const { resolvers, dns } = options;
    const resolving = { resolvers, dns, isProxied, hostNames, textRecords };
    this.#connections = new Connections(
      {
        subchannel: {
          backoff: { ...connectionBackoff, ...withoutNullish(options.backoff) },
          connectTimeoutMs: options.connectTimeoutMs ?? defaultConnectTimeoutMs,
          lateConnectMs: dependencies.lateConnectMs,
          keepalive: options.keepalive && withKeepaliveDefaults(options.keepalive),
        },
        balancer: options.balancer,
        balancers: options.balancers ?? {},
        serviceConfig: options.serviceConfig,
        maxAttempts: dependencies.maxAttempts,
        idleTimeoutMs: options.idleTimeoutMs ?? 30 * 60 * 1000,
        holdsProcess: options.holdsProcess ?? false,
        maxPendingCalls: options.pendingCallsMax ?? 10_000,
        allowsPlainCredentials: options.allowPlainCredentials ?? false,
        onStateChange: (state) => this.#onStateChange(state),
        onResolverUpdate: () => this.#calls.onResolverUpdate(),
      },
      {
        clock,
        random,
        connector:
          dependencies.connector ?? createConnector(options, options.authority, networkFor),
        startResolver: chooseResolver(target, resolving),
      },
    );
    const connections = this.#connections;
    const calls = new ChannelCalls(options, { clock, random, connections, responses, headers });
    this.#calls = calls;
    this.#start = intercepted(
      options.interceptors ?? [],
      (method, callOptions, listener, outermost) =>
        calls.start(method, callOptions, listener, outermost),
      options.balancers !== undefined,
    );
  }

  /** The current connectivity. Reading it does not start a connection. */
  get state(): ChannelState {
    return this.#connections.state;
  }

  /** @internal See `Http2Options.keepsOrder`. It is undefined while there is no connection. */
  get keepsOrder(): boolean | undefined {
    return this.#connections.keepsOrder;
  }

  /** Starts connecting now instead of on the first call. */
  connect(): void {
    this.#connections.connect();
  }

  /**
   * Resolves with the channel's state as soon as it differs from `known`. This does not start a
   * connection. Rejects with an RpcError, whose code is DEADLINE_EXCEEDED when the time limit
   * passes and CANCELLED when `signal` aborts.
   */
  watchState(known: ChannelState, options: WaitOptions = {}): Promise<ChannelState> {
    return markHandled(this.#watchState(known, options));
  }

  async #watchState(known: ChannelState, options: WaitOptions): Promise<ChannelState> {
    const { signal, ...limits } = waitOptionsOf(options);
    const deadlineMs = deadlineOf(limits, this.#clock);
    checkArgument("The state to watch", stateKind, known);
    const isConnecting = known === "CONNECTING" || known === "TRANSIENT_FAILURE";
    while (this.state === known) {
      const detail = isConnecting ? `: ${this.#connections.waitReason}` : "";
      if (signal?.aborted)
        throw new RpcError(
          Status.CANCELLED,
          `the wait for a channel state change was cancelled${detail}`,
        );
      if (this.#clock.now() >= deadlineMs) {
        throw new RpcError(Status.DEADLINE_EXCEEDED, `the channel is still ${known}${detail}`);
      }
      const leftMs = Math.max(1, deadlineMs - this.#clock.now());
      const timeoutMs = Number.isFinite(leftMs) ? leftMs : undefined;
      const change = this.#changed.waitAtMost(this.#clock, timeoutMs, { signal });
      // Only the program itself can move a channel out of IDLE, and SHUTDOWN is final, so those
      // waits do not keep the process alive.
      await (isConnecting || known === "READY" ? this.#connections.hold.during(change) : change);
    }
    return this.state;
  }

  /**
   * Connects, and resolves when the channel is READY. Rejects like `watchState`, and with CANCELLED
   * if the channel is closed.
   */
  waitForReady(options: WaitOptions = {}): Promise<void> {
    return markHandled(this.#waitForReady(options));
  }

  async #waitForReady(options: WaitOptions): Promise<void> {
    const { signal, ...limits } = waitOptionsOf(options);
    const deadlineMs = deadlineOf(limits, this.#clock);
    for (;;) {
      this.connect();
      const { state } = this;
      if (state === "READY") return;
      if (state === "SHUTDOWN") throw new RpcError(Status.CANCELLED, channelClosing.message);
      const remainingMs = Math.max(0, deadlineMs - this.#clock.now());
      await this.watchState(state, { timeoutMs: remainingMs, ...(signal && { signal }) });
    }
  }

  /**
   * Starts a call that sends and receives serialized messages. The call passes through the
   * interceptors.
   */
  start(method: MethodInfo, options: CallOptions, listener: ClientCallListener): ClientCallHandle {
    return this.#start(method, optionsOf(options), listener);
  }

  /**
   * Makes a unary call with a serialized request, and resolves with the serialized response.
   * Rejects with an RpcError.
   */
  rawUnary(path: string, message: Uint8Array, userOptions?: CallOptions): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      checkArgument("The message", bytesKind, message);
      const options = optionsOf(userOptions);
      const listener = new UnaryListener(
        (source, start, end) => source.subarray(start, end),
        options,
        resolve,
        reject,
      );
      listener.begin(this.#start(methodInfoOf(path, "unary"), options, listener), message);
    });
  }

  /** Starts a bidirectional streaming call that sends and receives serialized messages. */
  rawStream(
    path: string,
    listener: ClientCallListener,
    userOptions?: CallOptions,
  ): ClientCallHandle {
    return this.#start(methodInfoOf(path, "bidi"), optionsOf(userOptions), listener);
  }

  /**
   * Returns the current time on the monotonic clock that the call option `deadlineMs` refers to.
   */
  nowMs(): number {
    return this.#clock.now();
  }

  /** Returns a snapshot of the channel's counters, recent states and connections. */
  statistics(): ChannelStatistics {
    const { started, succeeded, failed, lastStartedMs } = this.#calls;
    const sinceLastMs = this.#clock.now() - lastStartedMs;
    return {
      target: this.#target,
      state: this.state,
      callsStarted: started,
      callsSucceeded: succeeded,
      callsFailed: failed,
      callsWaiting: this.#calls.waiting,
      lastCallStartedMs: started === 0 ? undefined : this.#clock.wallNow() - sinceLastMs,
      bufferedBytes: this.#calls.budget.usedBytes,
      ...this.#connections.statistics(),
    };
  }

  /**
   * Closes the channel and rejects new calls. Calls that have reached a server get `graceMs` to
   * finish, and all others end with CANCELLED. Calling `close` again can shorten the grace period
   * but not extend it. `graceMs` defaults to 0.
   */
  async close(graceMs = 0): Promise<void> {
    const limitMs = graceMsOf(graceMs);
    const closed = this.#connections.close(limitMs);
    this.#calls.stopWaiting();
    await closed;
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #onStateChange(state: ChannelState): void {
    this.#changed.wake();
    this.#notifyStateChange(state);
  }
}

/**
 * Validates wait options. A bare number is rejected, because ignoring it would silently wait
 * without a limit.
 */
function waitOptionsOf(userOptions: WaitOptions): WaitOptions {
  checkArgument("The options for waiting on a channel", Kind.object, userOptions || {});
  return withoutNullish(waitRules.read(userOptions));
}
