// The connections of a channel: what its resolver says becomes subchannels, its balancer chooses among
// them, and calls wait here (a bounded number) while there is none. Endpoints that stay in the list keep
// their connection; calls on one that is removed finish. Without calls for long enough all of it rests.

import { inRootContext } from "../../../base/async/call-context.ts";
import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import { ProcessKeepAlive } from "../../../io/runtime/process-keep-alive.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Balancer, Balancers } from "../balancer/balancer.ts";
import { type BalancerChoice, chooseBalancer } from "../balancer/choose-balancer.ts";
import type { StartResolver } from "../resolver/choose-resolver.ts";
import type { Resolution, Resolver, ResolverListener } from "../resolver/resolver.ts";
import { textOf } from "../rpc-error.ts";
import { endpointText } from "../target.ts";
import type { ChannelState } from "../types.ts";
import { closingText } from "./call-watch.ts";
import type { ClientCall } from "./client-call.ts";
import { CheckedServiceConfig, type ServiceConfig } from "./service-config.ts";
import { StateHistory } from "./state-history.ts";
import type { Connector, Subchannel, SubchannelOptions } from "./subchannel.ts";
import { Subchannels } from "./subchannels.ts";

export interface ConnectionsOptions {
  readonly subchannel: SubchannelOptions;
  readonly balancer: BalancerChoice | undefined;
  readonly balancers: Balancers;
  readonly serviceConfig: ServiceConfig | string | undefined;
  readonly idleTimeoutMs: number;
  /** Also without calls, as long as there is a connection or an attempt at one. */
  readonly holdsProcess: boolean;
  readonly pendingCallsMax: number;
  /** Credentials of calls may go over connections without TLS. */
  readonly allowsPlainCredentials: boolean;
  readonly onStateChange: (state: ChannelState) => void;
  /** The resolver gave a list, or failed. */
  readonly onResolverNews: () => void;
}

export interface ConnectionsDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly connector: Connector;
  readonly startResolver: StartResolver;
}

export const tooManyText = "too many calls wait for a connection";

export class Connections {
  /** What the resolver says, else what the channel was given. */
  serviceConfig: CheckedServiceConfig | undefined;
  /** There is a list of endpoints, and with it the last word on `serviceConfig` for now. */
  isResolved = false;
  /** Closed, and the time that calls had is over. */
  isCutOff = false;
  /** Neither sockets nor timers of a channel keep the process alive: who waits does. */
  readonly hold = new ProcessKeepAlive();
  readonly #options: ConnectionsOptions;
  readonly #dependencies: ConnectionsDependencies;
  readonly #givenConfig: CheckedServiceConfig | undefined;
  readonly #pending = new Set<ClientCall>();
  readonly #subchannels: Subchannels;
  #balancer: Balancer;
  /** What the balancer was chosen by. */
  #balancerPlan: string;
  #resolver: Resolver | undefined;
  /** Events of a resolver that was closed have another one. */
  #listener: ResolverListener | undefined;
  /** Somebody asked for a connection before there was a list. */
  #isWanted = false;
  #failure = "";
  #state: ChannelState = "IDLE";
  readonly #history: StateHistory;
  #activeCalls = 0;
  #lastUseMs: number;
  #idleTimer: Timer | undefined;

  /** Throws a StatusError INVALID_ARGUMENT when balancer or service config can not be used. */
  constructor(options: ConnectionsOptions, dependencies: ConnectionsDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { serviceConfig } = options;
    this.#givenConfig =
      serviceConfig === undefined ? undefined : new CheckedServiceConfig(serviceConfig);
    this.serviceConfig = this.#givenConfig;
    const choices = this.#balancerChoices(this.#givenConfig);
    this.#balancerPlan = JSON.stringify(choices);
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

  get pendingCalls(): number {
    return this.#pending.size;
  }

  /** Why there is no connection, as far as that is known. */
  get lastError(): string {
    return this.#subchannels.lastError || this.#failure || "connection error";
  }

  /** What keeps calls waiting. */
  get obstacle(): string {
    const known = this.#subchannels.lastError || this.#failure;
    if (known !== "") return known;
    if (!this.isResolved) return "the name has not been resolved yet";
    const tried = [...this.#subchannels].find((one) => one.state === "CONNECTING");
    if (tried === undefined) return "the balancer has picked no connection";
    return `still connecting to ${endpointText(tried.endpoint)}`;
  }

  connect(): void {
    if (this.#state === "SHUTDOWN") return;
    this.#lastUseMs = this.#dependencies.clock.now();
    this.#isWanted = !this.isResolved;
    if (this.#resolver === undefined) inRootContext(() => this.#startResolver());
    if (this.isResolved) this.#balancer.connect();
    this.#update();
  }

  /** A call begins: until `leave` the connections do not rest. */
  enter(nowMs: number): void {
    if (this.#activeCalls++ === 0) this.hold.acquire();
    this.#lastUseMs = nowMs;
  }

  leave(): void {
    if (--this.#activeCalls > 0) return;
    this.hold.release();
    this.#lastUseMs = this.#dependencies.clock.now();
  }

  /** The same for a call that was placed, or would have been. */
  onCallEnded(call: ClientCall, code: StatusCode): void {
    call.subchannel?.countEnded(code);
    if (this.#pending.size > 0) this.#pending.delete(call);
    this.leave();
  }

  /** Gives the call a session, now or later, or ends it. */
  place(call: ClientCall): void {
    if (this.#state === "SHUTDOWN") {
      call.finishLater(Status.CANCELLED, closingText);
      return;
    }
    if (this.#begin(call)) return;
    if (this.#state === "TRANSIENT_FAILURE" && !call.options.waitForReady) {
      call.finishLater(Status.UNAVAILABLE, this.lastError);
      // It could not even start: perhaps it can for the next call.
      if (this.#resolver === undefined) this.connect();
      return;
    }
    if (this.#pending.size >= this.#options.pendingCallsMax) {
      call.finishLater(Status.RESOURCE_EXHAUSTED, tooManyText);
      return;
    }
    this.#pending.add(call);
    // Another call has set everything going, and each look at all that wait would make the next one dearer.
    const isUnderWay = this.#pending.size > 1 && this.#resolver !== undefined;
    if (isUnderWay && this.#state === "TRANSIENT_FAILURE") return;
    for (const subchannel of this.#subchannels) subchannel.checkUsable();
    this.connect();
  }

  /** Ends calls that wait at once, and all others after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    if (this.#state !== "SHUTDOWN") {
      this.#changeState("SHUTDOWN");
      this.#idleTimer?.cancel();
      for (const call of [...this.#pending]) call.finish(Status.CANCELLED, closingText);
      this.#stopResolver();
      this.#balancer.stop();
    }
    const cutOff = (): void => {
      this.isCutOff = true;
      this.#subchannels.cutOff();
    };
    const timer = this.#dependencies.clock.setTimer(graceMs, cutOff);
    await this.hold.during(this.#subchannels.retireAll());
    timer.cancel();
  }

  statistics() {
    return {
      resolutionError: this.#failure,
      subchannels: this.#subchannels.statistics(),
      ...this.#history.statistics(),
    };
  }

  /** False when the call has to wait for a connection. */
  #begin(call: ClientCall): boolean {
    // By what somebody did who was told of another call's end.
    if (call.ended) return true;
    let subchannel: Subchannel | undefined;
    try {
      subchannel = this.#balancer.pick(call) ?? undefined;
      if (subchannel !== undefined && !("session" in subchannel)) {
        throw new TypeError("it picked what is no subchannel");
      }
    } catch (error) {
      call.finishLater(Status.INTERNAL, `the channel's balancer failed: ${textOf(error)}`);
      return true;
    }
    const session = subchannel?.session;
    if (subchannel === undefined || session === undefined) return false;
    if (call.authorization !== undefined && !session.secure) {
      if (!this.#options.allowsPlainCredentials) {
        call.finishLater(Status.UNAUTHENTICATED, plainCredentialsText);
        return true;
      }
    }
    // Refused there, and begun again here.
    call.subchannel?.countEnded(Status.UNAVAILABLE);
    call.subchannel = subchannel;
    subchannel.callsStarted++;
    // The time that the call has brought: to ask for it again would cost more than all counters.
    subchannel.lastCallStartedMs = this.#lastUseMs;
    session.lastStreamMs = this.#lastUseMs;
    call.begin(session);
    return true;
  }

  // ---- what the resolver says ----

  #startResolver(): void {
    const listener: ResolverListener = {
      onResolved: (resolution) => {
        if (this.#listener === listener) this.#onResolved(resolution);
      },
      onFailed: (reason) => {
        if (this.#listener === listener) this.#onResolveFailed(reason);
      },
    };
    this.#listener = listener;
    try {
      const resolver = this.#dependencies.startResolver(listener, this.#dependencies);
      // One that nobody can close: that of a program without types.
      if (resolver instanceof Promise) resolver.catch((error) => listener.onFailed(textOf(error)));
      const own = typeof resolver?.close === "function" ? resolver : deafResolver;
      if (this.#listener === listener) this.#resolver = own;
      else invokeCallback(() => own.close());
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

  #onResolveFailed(reason: string): void {
    this.#failure = `name resolution failed: ${reason}`;
    this.#update();
    this.#options.onResolverNews();
  }

  #onResolved(resolution: Resolution): void {
    const { endpoints, serviceConfig } = resolution ?? {};
    if (!Array.isArray(endpoints)) {
      this.#onResolveFailed("the resolver gave no list of endpoints");
      return;
    }
    this.#failure = endpoints.length === 0 ? "name resolution found no endpoint" : "";
    const isActive = this.#isWanted || this.#balancer.state !== "IDLE";
    try {
      this.#useConfig(serviceConfig);
    } catch (error) {
      // The last good one goes on.
      this.#failure = textOf(error);
    }
    const removed = this.#subchannels.update(endpoints);
    this.isResolved = true;
    this.#balancer.update([...this.#subchannels]);
    this.#subchannels.retire(removed);
    if (isActive) this.#balancer.connect();
    this.#isWanted = false;
    this.#update();
    this.#options.onResolverNews();
  }

  #useConfig(config: ServiceConfig | StatusError | undefined): void {
    if (config instanceof StatusError) throw config;
    const checked = config === undefined ? this.#givenConfig : new CheckedServiceConfig(config);
    const choices = this.#balancerChoices(checked);
    const plan = JSON.stringify(choices);
    if (plan !== this.#balancerPlan) {
      const balancer = chooseBalancer(choices, this.#options.balancers, this.#dependencies);
      this.#balancer.stop();
      this.#balancer = balancer;
      this.#balancerPlan = plan;
    }
    this.serviceConfig = checked;
  }

  #balancerChoices(config: CheckedServiceConfig | undefined): readonly BalancerChoice[] {
    if (this.#options.balancer !== undefined) return [this.#options.balancer];
    const choices = config?.loadBalancing ?? [];
    return choices.length > 0 ? choices : ["pick_first"];
  }

  // ---- what the connections do ----

  #onSubchannelChange(subchannel: Subchannel): void {
    if (this.#state === "SHUTDOWN") return;
    const { state } = subchannel;
    this.#balancer.onSubchannelChange(subchannel);
    // Lost, or not to be had: perhaps the endpoints are others by now.
    const resolver = this.#resolver;
    if (state === "IDLE" || state === "TRANSIENT_FAILURE")
      invokeCallback(() => resolver?.resolveNow());
    this.#update();
  }

  #currentState(): ChannelState {
    if (this.isResolved) return this.#balancer.state;
    if (this.#failure !== "") return "TRANSIENT_FAILURE";
    return this.#resolver === undefined ? "IDLE" : "CONNECTING";
  }

  /** Acts on what resolver and balancer have come to. */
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
        call.finish(Status.UNAVAILABLE, this.lastError);
      }
    }
  }

  #changeState(state: ChannelState): void {
    if (this.#options.holdsProcess) {
      if (isInUse(state)) this.hold.acquire();
      if (isInUse(this.#state)) this.hold.release();
    }
    this.#state = state;
    this.#history.add(state, state === "TRANSIENT_FAILURE" ? this.lastError : "");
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
      if (this.#activeCalls === 0 && idleMs >= idleTimeoutMs) this.#rest();
      else wait(this.#activeCalls > 0 ? idleTimeoutMs : idleTimeoutMs - idleMs);
    };
    const wait = (delayMs: number) => {
      this.#idleTimer = clock.setTimer(delayMs, check, { unref: true });
    };
    wait(idleTimeoutMs);
  }

  #rest(): void {
    this.#stopResolver();
    this.#balancer.stop();
    for (const subchannel of this.#subchannels) subchannel.disconnect();
    this.#changeState("IDLE");
  }
}

const plainCredentialsText =
  "the call has credentials and the connection no TLS: use TLS, or set allowPlainCredentials where the network is safe";

const deafResolver: Resolver = { resolveNow() {}, close() {} };

function isInUse(state: ChannelState): boolean {
  return state !== "IDLE" && state !== "SHUTDOWN";
}
