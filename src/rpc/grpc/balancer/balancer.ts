// Which connection a call goes to. A balancer sees the subchannels, one for each endpoint, and says which
// of them connect and which takes the next call; its state is the channel's. Most strategies connect to
// all endpoints and only choose: those are a `Picker` for `SpreadBalancer`.

import type { Clock } from "../../../io/time/clock.ts";
import type { Subchannel } from "../client/subchannel.ts";
import type { CallOptions, ChannelState, MethodInfo } from "../types.ts";

/** What there is to know of a call that wants a connection. */
export interface PickedCall {
  readonly method: MethodInfo;
  readonly options: CallOptions;
}

/** Its methods are called while connections are being read: they must neither throw nor block. */
export interface Balancer {
  readonly state: Exclude<ChannelState, "SHUTDOWN">;
  /**
   * The subchannels from now on, in the resolver's order. One that was there before is the same object; one
   * that is missing must not be picked any more. Does not leave IDLE.
   */
  update(subchannels: readonly Subchannel[]): void;
  /** Leaves IDLE. */
  connect(): void;
  /**
   * A subchannel that `isUsable`; undefined when the call has to wait or, in TRANSIENT_FAILURE, to fail. It is on every
   * call's way.
   */
  pick(call: PickedCall): Subchannel | undefined;
  /** Tells of every change of a subchannel's state. */
  onSubchannelChange(subchannel: Subchannel): void;
  /** Back to IDLE: the channel closes the connections. */
  stop(): void;
}

export interface BalancerWorld {
  readonly clock: Clock;
  /** Numbers from 0 to 1. */
  readonly random: () => number;
}

/** `config` is what stands behind the balancer's name; a StatusError refuses it. */
export type BalancerFactory = (
  config: Readonly<Record<string, unknown>>,
  world: BalancerWorld,
) => Balancer;

/** By name. */
export type Balancers = Readonly<Record<string, BalancerFactory>>;
