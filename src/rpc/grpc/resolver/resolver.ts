// The interface of name resolvers, which map a channel's target to endpoints. A resolver starts
// when the channel is first used and reports the full list whenever it changes. It is closed when
// the channel becomes idle or closes. Custom resolvers are registered by URI scheme: `resolvers: {
// consul: ... }`.

import type { StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { ServiceConfig } from "../service-config/service-config.ts";
import type { TargetUri } from "../target.ts";

/** One server that a resolver has found. */
export interface ResolvedEndpoint {
  /**
   * A single address in any target form, such as `host:port`, `https://host:port` or `unix:/path`.
   */
  readonly address: string;
  /**
   * The endpoint's relative share of calls, for weighted balancers. Default 1. A weight of 0 is
   * treated as 1.
   */
  readonly weight?: number;
  /**
   * The :authority header and, with TLS, the name that the server's certificate must match.
   * Defaults to the address.
   */
  readonly authority?: string;
  /** Arbitrary data for a custom balancer. */
  readonly attributes?: Readonly<Record<string, unknown>>;
}

/** The result of one successful lookup. */
export interface Resolution {
  /** The complete list of endpoints, in order of preference. */
  readonly endpoints: readonly ResolvedEndpoint[];
  /**
   * Replaces the channel's service config for new calls, and for calls that were waiting for the
   * first resolution. If it is invalid or an error, the last valid config stays in effect.
   */
  readonly serviceConfig?: ServiceConfig | StatusError;
}

/** The callbacks through which a resolver informs its channel. */
export interface ResolverListener {
  /** Replaces the whole list of endpoints. Endpoints that remain in it keep their connections. */
  onResolved(resolution: Resolution): void;
  /**
   * Reports that resolution failed. The previous list stays in use. If there is none, calls fail
   * with `reason` unless they wait for ready.
   */
  onFailed(reason: string): void;
  /** @internal If present, the DNS resolver calls it instead of `onFailed`. */
  onLookupFailed?(reason: string): void;
}

/** Finds the endpoints of a channel's target, and reports the full list whenever it changes. */
export interface Resolver {
  /**
   * Called when a connection is lost or an attempt fails. This is a hint, and the resolver decides
   * when to resolve again.
   */
  resolveNow(): void;
  /** Stops the resolver, which must not call its listener afterwards. */
  close(): void;
}

/** The clock and the randomness that a channel gives its resolver. */
export interface ResolverWorld {
  /** The channel's source of time and timers. */
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

/**
 * Creates and starts a resolver. It should throw a StatusError INVALID_ARGUMENT if the target is
 * invalid.
 */
export type ResolverFactory = (
  target: TargetUri,
  listener: ResolverListener,
  dependencies: ResolverWorld,
) => Resolver;

/** Resolver factories, keyed by lowercase URI scheme. */
export type Resolvers = Readonly<Record<string, ResolverFactory>>;
