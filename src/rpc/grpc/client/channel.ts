// A channel: one logical connection to a service behind one or more endpoints. It connects when the
// first call needs it, again when the connection is lost, and holds calls (a bounded number) while it
// does. Without a connection to be had, calls that do not wait fail with UNAVAILABLE.

import { AsyncResource } from "node:async_hooks";
import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { listenForAbort } from "../../../base/async/listen-for-abort.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { Kind, withoutNullish } from "../../../base/options/option-rules.ts";
import { Status } from "../../../base/status.ts";
import { systemNetwork } from "../../../io/net/network.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { completeKeepalive } from "../keepalive.ts";
import { methodInfoOf } from "../method-info.ts";
import { checkArgument, GrpcRules, graceMsOf } from "../option-kinds.ts";
import { chooseResolver } from "../resolver/choose-resolver.ts";
import { RpcError } from "../rpc-error.ts";
import type { Endpoint } from "../target.ts";
import type {
  CallOptions,
  ChannelState,
  ClientCallHandle,
  ClientCallListener,
  MethodInfo,
  StartCall,
} from "../types.ts";
import { connectionBackoff } from "./backoff.ts";
import { deadlineKind, deadlineOf, optionsOf, timeoutKind } from "./call-options.ts";
import { closingText } from "./call-watch.ts";
import { ChannelCalls } from "./channel-calls.ts";
import { type ChannelDependencies, type ChannelOptions, channelRules } from "./channel-options.ts";
import { Connections } from "./connections.ts";
import { createConnector } from "./connector.ts";
import { intercepted } from "./interceptors.ts";
import { ProxyChoice } from "./proxy-choice.ts";
import type { StateHistoryStatistics } from "./state-history.ts";
import type { SubchannelStatistics } from "./subchannels.ts";
import { UnaryListener } from "./unary-listener.ts";

export type { ChannelDependencies, ChannelOptions } from "./channel-options.ts";

/** What a channel has done so far, and how its connections are. */
export interface ChannelStatistics extends StateHistoryStatistics {
  readonly target: string;
  readonly state: ChannelState;
  readonly callsStarted: number;
  readonly callsSucceeded: number;
  readonly callsFailed: number;
  /** Of those under way, how many have no connection yet. */
  readonly callsWaiting: number;
  /** Since 1970; undefined before the first. */
  readonly lastCallStartedMs: number | undefined;
  /** Why the last answer about addresses or service config could not be used; "" when it could. */
  readonly resolutionError: string;
  /** Of messages that have come in part. */
  readonly bufferedBytes: number;
  readonly subchannels: readonly SubchannelStatistics[];
}

export interface WaitOptions {
  readonly timeoutMs?: number;
  /** A Date, or milliseconds since 1970. */
  readonly deadline?: Date | number;
  readonly signal?: AbortSignal;
}

const waitRules = new GrpcRules<WaitOptions>("waiting for a channel", {
  timeoutMs: timeoutKind,
  deadline: deadlineKind,
  signal: Kind.signal,
});
const bytesKind = { wanted: "a Uint8Array", accepts: ArrayBuffer.isView };
const stateKind = Kind.oneOf("IDLE", "CONNECTING", "READY", "TRANSIENT_FAILURE", "SHUTDOWN");

export class Channel {
  readonly #target: string;
  readonly #clock: Clock;
  readonly #connections: Connections;
  readonly #calls: ChannelCalls;
  readonly #start: StartCall;
  readonly #tellState: (state: ChannelState) => void;
  /** Who waits for a change of state. */
  readonly #watchers = new Set<() => void>();

  /**
   * `target` is an address or the name of a service, by its scheme: `host:port` and `dns:///host:port` (all addresses of the
   * host), `ipv4:`, `ipv6:`, `unix:`, `unix-abstract:`, or one of the option `resolvers`. Without a port it is 443. Several
   * addresses, all with their port, may be given as a list. Throws a StatusError INVALID_ARGUMENT when it or an option can
   * not be used. Connects with the first call.
   */
  constructor(
    target: string | readonly string[],
    given: ChannelOptions = {},
    dependencies: ChannelDependencies = {},
  ) {
    const options = withoutNullish(channelRules.read(given));
    const { clock = systemClock, random = Math.random, network = systemNetwork } = dependencies;
    const proxies = new ProxyChoice(options.proxy, dependencies.environment ?? process.env);
    const networkFor = (endpoint: Endpoint) => proxies.networkFor(endpoint, network);
    const isProxied = (endpoint: Endpoint) => proxies.covers(endpoint);
    this.#target = String(target);
    this.#tellState = AsyncResource.bind((state) => invokeCallback(options.onStateChange, state));
    this.#clock = clock;
    const { hostNames, textRecords } = dependencies;
    const { resolvers, dns } = options;
    this.#connections = new Connections(
      {
        subchannel: {
          backoff: { ...connectionBackoff, ...withoutNullish(options.backoff) },
          connectTimeoutMs: options.connectTimeoutMs ?? 20_000,
          keepalive: options.keepalive && completeKeepalive(options.keepalive),
        },
        balancer: options.balancer,
        balancers: options.balancers ?? {},
        serviceConfig: options.serviceConfig,
        idleTimeoutMs: options.idleTimeoutMs ?? 30 * 60 * 1000,
        holdsProcess: options.holdsProcess ?? false,
        pendingCallsMax: options.pendingCallsMax ?? 10_000,
        allowsPlainCredentials: options.allowPlainCredentials ?? false,
        onStateChange: (state) => this.#onStateChange(state),
        onResolverNews: () => this.#calls.onResolverNews(),
      },
      {
        clock,
        random,
        connector:
          dependencies.connector ?? createConnector(options, options.authority, networkFor),
        startResolver: chooseResolver(target, {
          resolvers,
          dns,
          isProxied,
          hostNames,
          textRecords,
        }),
      },
    );
    const calls = new ChannelCalls(options, { clock, random, connections: this.#connections });
    this.#calls = calls;
    this.#start = intercepted(
      options.interceptors ?? [],
      (method, callOptions, listener, outermost) =>
        calls.start(method, callOptions, listener, outermost),
      options.balancers !== undefined,
    );
  }

  get state(): ChannelState {
    return this.#connections.state;
  }

  /** Connects without waiting for a call. */
  connect(): void {
    this.#connections.connect();
  }

  /**
   * Resolves with the state as soon as it is another than `known`. Does not connect. Rejects with an RpcError: DEADLINE_EXCEEDED
   * after `timeoutMs`, CANCELLED when `signal` aborts.
   */
  watchState(known: ChannelState, options: WaitOptions = {}): Promise<ChannelState> {
    return markHandled(this.#watchState(known, options));
  }

  async #watchState(known: ChannelState, options: WaitOptions): Promise<ChannelState> {
    const { signal, ...limits } = waitOptionsOf(options);
    const deadlineMs = deadlineOf(limits, this.#clock);
    checkArgument("The state to watch", stateKind, known);
    const isTrying = known === "CONNECTING" || known === "TRANSIENT_FAILURE";
    while (this.state === known) {
      const why = isTrying ? `: ${this.#connections.obstacle}` : "";
      if (signal?.aborted) throw new RpcError(Status.CANCELLED, `waiting was given up${why}`);
      if (this.#clock.now() >= deadlineMs) {
        throw new RpcError(Status.DEADLINE_EXCEEDED, `the channel is still ${known}${why}`);
      }
      const change = this.#nextChange(deadlineMs, signal);
      // Out of the other states nothing leads but the program itself.
      await (isTrying || known === "READY" ? this.#connections.hold.during(change) : change);
    }
    return this.state;
  }

  /** Connects, and resolves when a call could begin at once. Rejects as `watchState` does, and when the channel is closed. */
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
      if (state === "SHUTDOWN") throw new RpcError(Status.CANCELLED, closingText);
      const leftMs = Math.max(0, deadlineMs - this.#clock.now());
      await this.watchState(state, { timeoutMs: leftMs, ...(signal && { signal }) });
    }
  }

  /** Begins a call on bytes, through the interceptors. */
  start(method: MethodInfo, options: CallOptions, listener: ClientCallListener): ClientCallHandle {
    return this.#start(method, optionsOf(options), listener);
  }

  /** A unary call on bytes. Rejects with an RpcError. */
  rawUnary(path: string, message: Uint8Array, given?: CallOptions): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      checkArgument("The message", bytesKind, message);
      const options = optionsOf(given);
      const listener = new UnaryListener(
        (source, start, end) => source.subarray(start, end),
        options,
        resolve,
        reject,
      );
      listener.begin(this.#start(methodInfoOf(path, "unary"), options, listener), message);
    });
  }

  /** A streaming call on bytes. */
  rawStream(path: string, listener: ClientCallListener, given?: CallOptions): ClientCallHandle {
    return this.#start(methodInfoOf(path, "bidi"), optionsOf(given), listener);
  }

  /** The time that `deadlineMs` of a call is on. */
  nowMs(): number {
    return this.#clock.now();
  }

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
   * Refuses new calls; those that a server has may finish within `graceMs`, all others end with CANCELLED. Called again
   * meanwhile, it can only shorten that.
   */
  async close(graceMs = 0): Promise<void> {
    const limitMs = graceMsOf(graceMs);
    const closed = this.#connections.close(limitMs);
    this.#calls.stopWaiting();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #onStateChange(state: ChannelState): void {
    for (const watcher of [...this.#watchers]) watcher();
    this.#tellState(state);
  }

  /** Resolves with the next change of state, at the deadline, or when `signal` aborts. */
  #nextChange(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        timer?.cancel();
        signal?.removeEventListener("abort", done);
        this.#watchers.delete(done);
        resolve();
      };
      const timer =
        deadlineMs === Number.POSITIVE_INFINITY
          ? undefined
          : this.#clock.setTimer(Math.max(1, deadlineMs - this.#clock.now()), done);
      if (signal !== undefined) listenForAbort(signal, done);
      this.#watchers.add(done);
    });
  }
}

/** A bare number would be a limit that never ends. */
function waitOptionsOf(given: WaitOptions): WaitOptions {
  checkArgument("The options of waiting for a channel", Kind.object, given || {});
  return withoutNullish(waitRules.read(given));
}
