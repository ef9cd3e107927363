// Who knows the addresses behind a channel's name. A resolver is started when the channel is used, tells
// the whole list whenever it changes, and is closed when the channel rests or ends. Resolvers of one's
// own are given to a channel by the scheme of their targets: `resolvers: { consul: ... }`.

import type { StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { ServiceConfig } from "../client/service-config.ts";
import type { TargetUri } from "../target.ts";

export interface ResolvedEndpoint {
  /** In any form of a target that is one address: `host:port`, `https://host:port`, `unix:/path`. */
  readonly address: string;
  /** Its share of the calls, for balancers that weigh. Default 1; 0 stands for 1 as well. */
  readonly weight?: number;
  /** What goes into :authority, and with TLS the name that its certificate must bear. Default: the address. */
  readonly authority?: string;
  /** Whatever a balancer of one's own wants to know. */
  readonly attributes?: Readonly<Record<string, unknown>>;
}

export interface Resolution {
  /** All of them, in order of preference. */
  readonly endpoints: readonly ResolvedEndpoint[];
  /**
   * Replaces the channel's, for calls that begin after this; those from before the first resolution have waited for it. With
   * one that can not be used, the last good one goes on.
   */
  readonly serviceConfig?: ServiceConfig | StatusError;
}

export interface ResolverListener {
  /** Replaces the whole list. Connections to endpoints that are still in it stay. */
  onResolved(resolution: Resolution): void;
  /** The last list stays in use; without one, calls that do not wait fail with this reason. */
  onFailed(reason: string): void;
}

export interface Resolver {
  /** A connection was lost or could not be had. The resolver decides when it asks again. */
  resolveNow(): void;
  /** The listener must not be called afterwards. */
  close(): void;
}

export interface ResolverWorld {
  readonly clock: Clock;
  /** Numbers from 0 to 1. */
  readonly random: () => number;
}

/** Makes and starts a resolver. Throws a StatusError INVALID_ARGUMENT when the target is none for it. */
export type ResolverFactory = (
  target: TargetUri,
  listener: ResolverListener,
  world: ResolverWorld,
) => Resolver;

/** By scheme, in lower case. */
export type Resolvers = Readonly<Record<string, ResolverFactory>>;
