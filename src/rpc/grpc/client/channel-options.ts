// The options of a channel, and the dependencies that tests can replace.

import { hint, insteadOf, Kind } from "../../../base/options/option-rules.ts";
import type { HostNames } from "../../../io/dns/host-names.ts";
import type { TextRecords } from "../../../io/dns/txt-records.ts";
import type { Network } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { http2OptionRules } from "../../http2/options.ts";
import type { Balancers } from "../balancer/balancer.ts";
import type { BalancerChoice } from "../balancer/choose-balancer.ts";
import type { CallCredentials, ChannelState, ClientInterceptor } from "../client-types.ts";
import { type KeepaliveOptions, keepaliveRules } from "../keepalive.ts";
import {
  byteLimitKind,
  grpcJsAdvice,
  grpcOptionRules,
  headerTextKind,
  tlsAdvice,
} from "../option-kinds.ts";
import type { DnsResolverOptions } from "../resolver/dns-resolver.ts";
import type { Resolvers } from "../resolver/resolver.ts";
import type { ServiceConfig } from "../service-config/service-config.ts";
import type { ConnectorOptions } from "../subchannel/connector.ts";
import type { Environment } from "../subchannel/proxy-choice.ts";
import type { BackoffOptions, Connector } from "../subchannel/subchannel.ts";
import type { ResponseRules } from "./outcome.ts";

/** The security, load balancing and limits of a `Channel`. */
export interface ChannelOptions extends ConnectorOptions {
  /** The load-balancing policy. Defaults to the service config's choice, or else pick_first. */
  readonly balancer?: BalancerChoice;
  /**
   * Custom balancers, keyed by the name that `balancer` or a service config uses to select them.
   */
  readonly balancers?: Balancers;
  /** Custom resolvers, keyed by the URI scheme of the targets that they resolve. */
  readonly resolvers?: Resolvers;
  /** Options of the DNS resolver, which is used when the target is a host name. */
  readonly dns?: DnsResolverOptions;
  /**
   * The default gRPC service config, as an object or as JSON text. A config from the resolver
   * replaces it.
   */
  readonly serviceConfig?: ServiceConfig | string;
  /**
   * Overrides the :authority header and, with TLS, the name that the server's certificate must
   * match.
   */
  readonly authority?: string;
  /** The user-agent header of every call. Default "grpc-portal/0.1". */
  readonly userAgent?: string;
  /**
   * The HTTP proxy to connect through, as "http://user:password@host:port", or false to connect
   * directly. By default, the environment variables grpc_proxy, https_proxy, http_proxy and
   * no_proxy decide.
   */
  readonly proxy?: string | false;
  /**
   * Keeps the process alive between calls, from the first call until the channel becomes idle.
   * Default false.
   */
  readonly holdsProcess?: boolean;
  /** Pings a silent server to detect a dead connection. By default, the channel sends no pings. */
  readonly keepalive?: KeepaliveOptions;
  /**
   * The backoff after a failed connection attempt. By default it starts at 1 s and grows by a
   * factor of 1.6 up to 120 s, with 20% jitter.
   */
  readonly backoff?: Partial<BackoffOptions>;
  /** Time limit for one connection attempt. Default 20 s. */
  readonly connectTimeoutMs?: number;
  /** The channel closes its connections after this long without a call. Default 30 minutes. */
  readonly idleTimeoutMs?: number;
  /** Maximum size of a response message. Default 4 MiB. */
  readonly maxReceiveMessageBytes?: number;
  /** Maximum size of a request message. Default 2 GiB - 1. */
  readonly maxSendMessageBytes?: number;
  /**
   * Maximum number of calls that wait for a connection. Further calls fail with RESOURCE_EXHAUSTED.
   * Default 10,000.
   */
  readonly pendingCallsMax?: number;
  /**
   * Maximum request bytes that one call buffers for retries or hedging. A call that exceeds it is
   * not retried again. Default 1 MiB.
   */
  readonly retryBytesPerCallMax?: number;
  /**
   * Maximum request bytes that all calls together buffer for retries or hedging. Default 16 MiB.
   */
  readonly retryBytesMax?: number;
  /** Call credentials for calls that do not specify their own. */
  readonly credentials?: CallCredentials;
  /**
   * Allows call credentials on connections without TLS, where anyone on the network path can read
   * them.
   */
  readonly allowPlainCredentials?: boolean;
  /** Interceptors that wrap every call. The first one is the outermost. */
  readonly interceptors?: readonly ClientInterceptor[];
  /** Called whenever the channel's connectivity state changes. */
  readonly onStateChange?: (state: ChannelState) => void;
}

/** Replacements for the clock and randomness, intended for tests. */
export interface ChannelDependencies {
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Returns a random number in [0, 1), for jitter and balancing. Defaults to `Math.random`. */
  readonly random?: () => number;
  /** @internal */
  readonly network?: Network;
  /** @internal */
  readonly hostNames?: HostNames;
  /** @internal */
  readonly textRecords?: TextRecords;
  /** @internal */
  readonly connector?: Connector;
  /** @internal */
  readonly environment?: Environment;
  /** @internal */
  readonly responses?: ResponseRules;
  /** @internal Alternating names and values that every call sends before its own metadata. */
  readonly headers?: readonly string[];
  /** @internal Wraps the network, including any proxy tunnel, to run a custom handshake. */
  readonly withHandshake?: ((network: Network) => Network) | undefined;
  /** @internal Replaces the specification's limit on the `maxAttempts` of a service config. */
  readonly maxAttempts?: number | undefined;
  /** @internal See `SubchannelOptions`. */
  readonly lateConnectMs?: number;
}

const factories = {
  wanted: "an object of functions",
  accepts: (value: unknown) =>
    Kind.object.accepts(value) && Object.values(value as object).every(Kind.function.accepts),
};

export const channelRules = grpcOptionRules<ChannelOptions>(
  "a channel",
  {
    // A boolean turns TLS on or off with the default settings.
    tls: Kind.either(Kind.object, Kind.boolean),
    http2Options: http2OptionRules,
    streamHighWaterBytes: byteLimitKind,
    balancer: Kind.either(Kind.text, Kind.object),
    balancers: factories,
    resolvers: factories,
    dns: grpcOptionRules<DnsResolverOptions>("dns", {
      refreshMs: Kind.duration,
      minIntervalMs: Kind.duration,
      serviceConfig: Kind.boolean,
    }),
    serviceConfig: Kind.either(Kind.object, Kind.text),
    authority: headerTextKind,
    userAgent: headerTextKind,
    proxy: {
      wanted: "a URL or false",
      accepts: (value) => value === false || typeof value === "string",
    },
    holdsProcess: Kind.boolean,
    keepalive: keepaliveRules,
    backoff: grpcOptionRules<BackoffOptions>("backoff", {
      initialMs: Kind.duration,
      factor: Kind.number,
      maxMs: Kind.duration,
      jitter: Kind.number,
    }),
    connectTimeoutMs: Kind.duration,
    idleTimeoutMs: Kind.duration,
    maxReceiveMessageBytes: byteLimitKind,
    maxSendMessageBytes: byteLimitKind,
    pendingCallsMax: Kind.number,
    retryBytesPerCallMax: byteLimitKind,
    retryBytesMax: byteLimitKind,
    credentials: Kind.function,
    allowPlainCredentials: Kind.boolean,
    interceptors: Kind.listOf(Kind.function),
    onStateChange: Kind.function,
  },
  {
    ...grpcJsAdvice,
    ...tlsAdvice,
    timeoutMs: hint("pass it with each call, or set `timeout` in serviceConfig"),
    metadata: hint("pass it with each call, or add it in `credentials` or an interceptor"),
    "grpc.service_config": insteadOf("serviceConfig"),
    "grpc.default_authority": insteadOf("authority"),
    "grpc.ssl_target_name_override": insteadOf("authority"),
    "grpc.enable_http_proxy": insteadOf("proxy"),
  },
);
