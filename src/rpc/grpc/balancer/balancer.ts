// The interface of load-balancing policies. A balancer manages one subchannel per endpoint. It
// decides which subchannels connect and which one takes each call, and its state becomes the
// channel's state. Most policies connect to every endpoint and differ only in how they pick, so
// they are written as a `Picker` for `SpreadBalancer`.

import type { Clock } from "../../../io/time/clock.ts";
import type { CallOptions, ChannelState } from "../client-types.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";
import type { MethodInfo } from "../types.ts";

/** The call for which a balancer picks a subchannel. */
export interface PickedCall {
  /** The path, name and kind of the method. */
  readonly method: MethodInfo;
  /** The call's options, including its metadata and `hashKey`. */
  readonly options: CallOptions;
}

/**
 * A load-balancing policy. Its methods run while the channel handles socket events, so they must
 * not throw or block.
 */
export interface Balancer {
  /** The combined state of the subchannels, which becomes the channel's state. */
  readonly state: Exclude<ChannelState, "SHUTDOWN">;
  /**
   * Replaces the list of subchannels, which is in the resolver's order. An endpoint that stays in
   * the list keeps its Subchannel object. A subchannel that is no longer listed must not be picked
   * again. An IDLE balancer stays IDLE.
   */
  update(subchannels: readonly Subchannel[]): void;
  /** Starts connecting if the balancer is IDLE. */
  connect(): void;
  /**
   * Returns a subchannel whose `isUsable` is true. Returning undefined queues the call, or fails it
   * if the state is TRANSIENT_FAILURE and the call does not wait for ready. This runs for every
   * call, so keep it fast.
   */
  pick(call: PickedCall): Subchannel | undefined;
  /** Called whenever a subchannel changes state. */
  onSubchannelChange(subchannel: Subchannel): void;
  /**
   * Returns the balancer to IDLE. The balancer need not close connections, because the channel does
   * that.
   */
  stop(): void;
}

/** The clock and the randomness that a channel gives its balancer. */
export interface BalancerWorld {
  /** The channel's source of time and timers. */
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

/**
 * Creates a balancer. `config` is the object that follows the balancer's name in a load-balancing
 * config. Throw a StatusError to reject it.
 */
export type BalancerFactory = (
  config: Readonly<Record<string, unknown>>,
  dependencies: BalancerWorld,
) => Balancer;

/** Balancer factories, keyed by policy name. */
export type Balancers = Readonly<Record<string, BalancerFactory>>;
