// Manages a channel's connections. It turns the resolver's endpoints into subchannels, lets the
// balancer pick among them, and queues a bounded number of calls while none is ready. An endpoint
// that stays in the list keeps its connection, and calls on a removed endpoint may finish. After
// the idle timeout, the resolver and all connections are closed.

import { inRootContext } from "../../../base/async/call-context.ts";
import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import { ProcessKeepAlive } from "../../../io/runtime/process-keep-alive.ts";
import type { Timer } from "../../../io/time/clock.ts";
import type { Balancer, Balancers } from "../balancer/balancer.ts";
import { type BalancerChoice, chooseBalancer } from "../balancer/choose-balancer.ts";
import type { ChannelState } from "../client-types.ts";
import { channelClosing, type Failure, type FailureReason, failureOf } from "../failure.ts";
import type { StartResolver } from "../resolver/choose-resolver.ts";
import type { Resolution, Resolver, ResolverListener } from "../resolver/resolver.ts";
import { textOf } from "../rpc-error.ts";
import { CheckedServiceConfig, type ServiceConfig } from "../service-config/service-config.ts";
import { StateHistory } from "../subchannel/state-history.ts";
import type {
  Subchannel,
  SubchannelDependencies,
  SubchannelOptions,
} from "../subchannel/subchannel.ts";
import { endpointText } from "../target.ts";
import type { ClientCall } from "./client-call.ts";
import { Subchannels } from "./subchannels.ts";

export interface ConnectionsOptions {
  readonly subchannel: SubchannelOptions;
  readonly balancer: BalancerChoice | undefined;
  readonly balancers: Balancers;
  readonly serviceConfig: ServiceConfig | string | undefined;
  readonly maxAttempts?: number | undefined;
  readonly idleTimeoutMs: number;
  /**
   * Keeps the process alive even without calls, as long as the channel is neither idle nor closed.
   */
  readonly holdsProcess: boolean;
  readonly maxPendingCalls: number;
  /** Allows call credentials on connections without TLS. */
  readonly allowsPlainCredentials: boolean;
  readonly onStateChange: (state: ChannelState) => void;
  /** Called after the resolver reports a result or a failure. */
  readonly onResolverUpdate: () => void;
}

export interface ConnectionsDependencies extends SubchannelDependencies {
  readonly startResolver: StartResolver;
}

export const tooManyPending = failureOf(
  Status.RESOURCE_EXHAUSTED,
  "too many calls are waiting for a connection",
);
const unknownFailure = failureOf(Status.UNAVAILABLE, "connection error");
const noEndpoints = failureOf(Status.UNAVAILABLE, "name resolution found no endpoints", {
  kind: "no-endpoints",
});

export class Connections {
  /** The resolver's service config, or else the channel's default. */
  serviceConfig: CheckedServiceConfig | undefined;
  /** True once the resolver has reported endpoints, which also determines `serviceConfig`. */
  isResolved = false;
  /** True if the channel is closed and its grace period has expired. */
  isGraceExpired = false;
  /**
   * Keeps the process alive while a call or a wait is pending. The channel's sockets and timers are
   * unreferenced and do not.
   */
  readonly hold = new ProcessKeepAlive();
  readonly #options: ConnectionsOptions;
  readonly #dependencies: ConnectionsDependencies;
  readonly #defaultConfig: CheckedServiceConfig | undefined;
  readonly #pending = new Set<ClientCall>();
  readonly #subchannels: Subchannels;
  #balancer: Balancer;
  /**
   * The choices that selected the current balancer, as JSON. The balancer is replaced only when
   * they change.
   */
  #balancerKey: string;
  #resolver: Resolver | undefined;
  /**
   * The current resolver's listener. Events for any other listener come from a closed resolver and
   * are ignored.
   */
  #listener: ResolverListener | undefined;
  /** True if a connection was requested before the first resolution. */
  #isConnectRequested = false;
  #failure: Failure | undefined;
  #state: ChannelState = "IDLE";
  readonly #history: StateHistory;
  #activeCalls = 0;
  #lastUseMs: number;
  #idleTimer: Timer | undefined;

  /**
   * Throws a StatusError INVALID_ARGUMENT if the balancer choice or the service config is invalid.
   */
  constructor(options: ConnectionsOptions, dependencies: ConnectionsDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { serviceConfig, maxAttempts } = options;
    this.#defaultConfig =
      serviceConfig === undefined
        ? undefined
        : new CheckedServiceConfig(serviceConfig, maxAttempts);
    this.serviceConfig = this.#defaultConfig;
    const choices = this.#balancerChoices(this.#defaultConfig);
    this.#balancerKey = JSON.stringify(choices);
    this.#balancer = chooseBalancer(choices, options.balancers, dependencies);
    this.#lastUseMs = dependencies.clock.now();
    this.#history = new StateHistory(dependencies.clock);
    this.#subchannels = new Subchannels(options.subchannel, dependencies, (subchannel) =>
      this.#onSubchannelChange(subchannel),
    );
  }

  get state(): ChannelState {
    return this.#state;
  }

  /** Whether the connection of a `pick_first` channel keeps the order of calls, if there is one. */
  get keepsOrder(): boolean | undefined {
    for (const subchannel of this.#subchannels)
      if (subchannel.isUsable) return subchannel.session?.keepsOrder;
    return undefined;
  }

  get pendingCalls(): number {
    return this.#pending.size;
  }

  /** The best known reason why there is no connection. */
  get #lastFailure(): Failure {
    return this.#subchannels.lastFailure ?? this.#failure ?? unknownFailure;
  }

  /** Why calls are waiting, for use in deadline and cancellation errors. */
  get waitReason(): string {
    const known = this.#subchannels.lastFailure ?? this.#failure;
    if (known !== undefined) return known.message;
    if (!this.isResolved) return "the name has not been resolved yet";
    const connecting = [...this.#subchannels].find(
      (subchannel) => subchannel.state === "CONNECTING",
    );
    if (connecting === undefined) return "the balancer has not picked a connection";
    return `still connecting to ${endpointText(connecting.endpoint)}`;
  }

  connect(): void {
    if (this.#state === "SHUTDOWN") return;
    this.#lastUseMs = this.#dependencies.clock.now();
    this.#isConnectRequested = !this.isResolved;
    if (this.#resolver === undefined) inRootContext(() => this.#startResolver());
    if (this.isResolved) this.#balancer.connect();
    this.#update();
  }

  /** Registers an active call. The channel does not become idle until the matching `leave`. */
  enter(nowMs: number): void {
    if (this.#activeCalls++ === 0) this.hold.acquire();
    this.#lastUseMs = nowMs;
  }

  leave(): void {
    if (--this.#activeCalls > 0) return;
    this.hold.release();
    this.#lastUseMs = this.#dependencies.clock.now();
  }

  /** Like `leave`, but also counts the call's result and removes the call from the queue. */
  onCallEnded(call: ClientCall, code: StatusCode): void {
    call.subchannel?.countEnded(code);
    if (this.#pending.size > 0) this.#pending.delete(call);
    this.leave();
  }

  /** Assigns a session to the call, queues the call until one is ready, or fails it. */
  place(call: ClientCall): void {
    if (this.#state === "SHUTDOWN") {
      call.finishLater(channelClosing);
      return;
    }
    if (this.#begin(call)) return;
    if (this.#state === "TRANSIENT_FAILURE" && !call.options.waitForReady) {
      call.finishLater(this.#lastFailure);
      // The resolver failed to start. Try again, so that the next call may succeed.
      if (this.#resolver === undefined) this.connect();
      return;
    }
    if (this.#pending.size >= this.#options.maxPendingCalls) {
      call.finishLater(tooManyPending);
      return;
    }
    this.#pending.add(call);
    // An earlier call has already started the reconnection. Rescanning the queue for every new call
    // would take quadratic time.
    const isReconnecting = this.#pending.size > 1 && this.#resolver !== undefined;
    if (isReconnecting && this.#state === "TRANSIENT_FAILURE") return;
    for (const subchannel of this.#subchannels) subchannel.checkUsable();
    this.connect();
  }

  /** Cancels queued calls immediately, and calls in flight after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    if (this.#state !== "SHUTDOWN") {
      this.#changeState("SHUTDOWN");
      this.#idleTimer?.cancel();
      for (const call of [...this.#pending]) call.finish(channelClosing);
      this.#stopResolver();
      this.#balancer.stop();
    }
    const cutOff = (): void => {
      this.isGraceExpired = true;
      this.#subchannels.cutOff();
    };
    const timer = this.#dependencies.clock.setTimer(graceMs, cutOff);
    await this.hold.during(this.#subchannels.retireAll());
    timer.cancel();
  }

  statistics() {
    return {
      resolutionError: this.#failure?.message ?? "",
      subchannels: this.#subchannels.statistics(),
      ...this.#history.statistics(),
    };
  }

  /**
   * Picks a subchannel and starts the call on it, or fails the call. Returns false if the call must
   * wait for a connection.
   */
  #begin(call: ClientCall): boolean {
    // The listener of another call may have cancelled this one.
    if (call.ended) return true;
    let subchannel: Subchannel | undefined;
    try {
      subchannel = this.#balancer.pick(call) ?? undefined;
      if (subchannel !== undefined && !("session" in subchannel)) {
        throw new TypeError("pick() returned a value that is not a subchannel");
      }
    } catch (error) {
      call.finishLater(
        failureOf(Status.INTERNAL, `the channel's balancer failed: ${textOf(error)}`),
      );
      return true;
    }
    const session = subchannel?.session;
    if (subchannel === undefined || session === undefined) return false;
    if (call.authorization !== undefined && !session.secure) {
      if (!this.#options.allowsPlainCredentials) {
        call.finishLater(failureOf(Status.UNAUTHENTICATED, plainCredentialsText));
        return true;
      }
    }
    // If the call already has a subchannel, that one refused it and this is a transparent retry.
    call.subchannel?.countEnded(Status.UNAVAILABLE);
    call.subchannel = subchannel;
    subchannel.callsStarted++;
    // Reuse the call's start time. Reading the clock again would cost more than updating all the
    // counters.
    subchannel.lastCallStartedMs = this.#lastUseMs;
    session.lastStreamMs = this.#lastUseMs;
    call.begin(session);
    return true;
  }

  // ---- Resolver events ----

  #startResolver(): void {
    const listener: ResolverListener = {
      onResolved: (resolution) => {
        if (this.#listener === listener) this.#onResolved(resolution);
      },
      onFailed: (reason) => {
        if (this.#listener === listener) this.#onResolveFailed(reason);
      },
      onLookupFailed: (reason) => {
        if (this.#listener === listener) this.#onResolveFailed(reason, { kind: "lookup" });
      },
    };
    this.#listener = listener;
    try {
      const resolver = this.#dependencies.startResolver(listener, this.#dependencies);
      // A factory written in plain JavaScript may return a promise, or an object that has no
      // `close`.
      if (resolver instanceof Promise) resolver.catch((error) => listener.onFailed(textOf(error)));
      const usable = typeof resolver?.close === "function" ? resolver : noopResolver;
      if (this.#listener === listener) this.#resolver = usable;
      else invokeCallback(() => usable.close());
    } catch (error) {
      this.#onResolveFailed(textOf(error));
    }
  }

  #stopResolver(): void {
    this.#listener = undefined;
    const resolver = this.#resolver;
    this.#resolver = undefined;
    invokeCallback(() => resolver?.close());
  }

  #onResolveFailed(cause: string, reason: FailureReason = { kind: "resolver", cause }): void {
    this.#failure = failureOf(Status.UNAVAILABLE, `name resolution failed: ${cause}`, reason);
    this.#update();
    this.#options.onResolverUpdate();
  }

  #onResolved(resolution: Resolution): void {
    const { endpoints, serviceConfig } = resolution ?? {};
    if (!Array.isArray(endpoints)) {
      this.#onResolveFailed("the resolver did not report an array of endpoints");
      return;
    }
    this.#failure = endpoints.length === 0 ? noEndpoints : undefined;
    const isActive = this.#isConnectRequested || this.#balancer.state !== "IDLE";
    try {
      this.#useConfig(serviceConfig);
    } catch (error) {
      // The last valid service config stays in effect.
      this.#failure = failureOf(Status.UNAVAILABLE, textOf(error));
    }
    const removed = this.#subchannels.update(endpoints);
    this.isResolved = true;
    this.#balancer.update([...this.#subchannels]);
    this.#subchannels.retire(removed);
    if (isActive) this.#balancer.connect();
    this.#isConnectRequested = false;
    this.#update();
    this.#options.onResolverUpdate();
  }

  #useConfig(config: ServiceConfig | StatusError | undefined): void {
    if (config instanceof StatusError) throw config;
    const { maxAttempts } = this.#options;
    const checked =
      config === undefined ? this.#defaultConfig : new CheckedServiceConfig(config, maxAttempts);
    const choices = this.#balancerChoices(checked);
    const key = JSON.stringify(choices);
    if (key !== this.#balancerKey) {
      const balancer = chooseBalancer(choices, this.#options.balancers, this.#dependencies);
      this.#balancer.stop();
      this.#balancer = balancer;
      this.#balancerKey = key;
    }
    this.serviceConfig = checked;
  }

  #balancerChoices(config: CheckedServiceConfig | undefined): readonly BalancerChoice[] {
    if (this.#options.balancer !== undefined) return [this.#options.balancer];
    const choices = config?.loadBalancing ?? [];
    return choices.length > 0 ? choices : ["pick_first"];
  }

  // ---- Subchannel events ----

  #onSubchannelChange(subchannel: Subchannel): void {
    if (this.#state === "SHUTDOWN") return;
    const { state } = subchannel;
    this.#balancer.onSubchannelChange(subchannel);
    // A connection was lost or failed, so the endpoints may have changed. Ask the resolver to
    // refresh them.
    const resolver = this.#resolver;
    if (state === "IDLE" || state === "TRANSIENT_FAILURE")
      invokeCallback(() => resolver?.resolveNow());
    this.#update();
  }

  #currentState(): ChannelState {
    if (this.isResolved) return this.#balancer.state;
    if (this.#failure !== undefined) return "TRANSIENT_FAILURE";
    return this.#resolver === undefined ? "IDLE" : "CONNECTING";
  }

  /**
   * Updates the channel's state from the resolver and the balancer, and starts or fails queued
   * calls.
   */
  #update(): void {
    if (this.#state === "SHUTDOWN") return;
    if (this.#pending.size > 0 && this.isResolved) this.#balancer.connect();
    const state = this.#currentState();
    if (state !== this.#state) this.#changeState(state);
    if (state !== "IDLE") this.#watchIdleness();
    if (state !== "READY" && state !== "TRANSIENT_FAILURE") return;
    if (this.#pending.size > 0) this.#lastUseMs = this.#dependencies.clock.now();
    for (const call of [...this.#pending]) {
      if (this.#begin(call)) this.#pending.delete(call);
      else if (state === "TRANSIENT_FAILURE" && !call.options.waitForReady) {
        call.finish(this.#lastFailure);
      }
    }
  }

  #changeState(state: ChannelState): void {
    if (this.#options.holdsProcess) {
      if (isInUse(state)) this.hold.acquire();
      if (isInUse(this.#state)) this.hold.release();
    }
    this.#state = state;
    this.#history.add(state, state === "TRANSIENT_FAILURE" ? this.#lastFailure.message : "");
    this.#options.onStateChange(state);
  }

  #watchIdleness(): void {
    if (this.#idleTimer !== undefined) return;
    const { clock } = this.#dependencies;
    const { idleTimeoutMs } = this.#options;
    const check = () => {
      this.#idleTimer = undefined;
      if (this.#state === "IDLE" || this.#state === "SHUTDOWN") return;
      const idleMs = clock.now() - this.#lastUseMs;
      if (this.#activeCalls === 0 && idleMs >= idleTimeoutMs) this.#enterIdle();
      else wait(this.#activeCalls > 0 ? idleTimeoutMs : idleTimeoutMs - idleMs);
    };
    const wait = (delayMs: number) => {
      this.#idleTimer = clock.setTimer(delayMs, check, { unref: true });
    };
    wait(idleTimeoutMs);
  }

  #enterIdle(): void {
    this.#stopResolver();
    this.#balancer.stop();
    for (const subchannel of this.#subchannels) subchannel.disconnect();
    this.#changeState("IDLE");
  }
}

const plainCredentialsText =
  "cannot send call credentials over a connection without TLS: use TLS, or set allowPlainCredentials on a trusted network";

const noopResolver: Resolver = { resolveNow() {}, close() {} };

function isInUse(state: ChannelState): boolean {
  return state !== "IDLE" && state !== "SHUTDOWN";
}
