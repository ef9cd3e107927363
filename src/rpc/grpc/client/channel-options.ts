// What a channel can be told, and the world that tests put in its place.

import { hint, insteadOf } from "../../../base/options/lenient-rules.ts";
import { Kind } from "../../../base/options/option-rules.ts";
import type { HostNames } from "../../../io/dns/host-names.ts";
import type { TextRecords } from "../../../io/dns/txt-records.ts";
import type { Network } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { http2OptionRules } from "../../http2/options.ts";
import type { Balancers } from "../balancer/balancer.ts";
import type { BalancerChoice } from "../balancer/choose-balancer.ts";
import { type KeepaliveOptions, keepaliveRules } from "../keepalive.ts";
import {
  byteLimitKind,
  GrpcRules,
  grpcJsAdvice,
  headerTextKind,
  tlsAdvice,
} from "../option-kinds.ts";
import type { DnsResolverOptions } from "../resolver/dns-resolver.ts";
import type { Resolvers } from "../resolver/resolver.ts";
import type { CallCredentials, ChannelState, ClientInterceptor } from "../types.ts";
import type { BackoffOptions } from "./backoff.ts";
import type { ConnectorOptions } from "./connector.ts";
import type { Environment } from "./proxy-choice.ts";
import type { ServiceConfig } from "./service-config.ts";
import type { Connector } from "./subchannel.ts";

export interface ChannelOptions extends ConnectorOptions {
  /** Default: what the service config says, else pick_first. */
  readonly balancer?: BalancerChoice;
  /** Of one's own, by the names that `balancer` and service configs use. */
  readonly balancers?: Balancers;
  /** Of one's own, by the scheme of the targets that they resolve. */
  readonly resolvers?: Resolvers;
  /** For targets that are a host's name. */
  readonly dns?: DnsResolverOptions;
  /** How calls are made, method by method; an object or JSON. A resolver may replace it. */
  readonly serviceConfig?: ServiceConfig | string;
  /** Replaces :authority, and with TLS the name that the server's certificate must bear. */
  readonly authority?: string;
  readonly userAgent?: string;
  /**
   * An HTTP proxy to connect through, "http://user:password@host:port", or false for none. Default: what the variables
   * grpc_proxy, https_proxy, http_proxy and no_proxy say.
   */
  readonly proxy?: string | false;
  /** Keeps the process alive also while no call is under way, from the first one until the channel rests. Default false. */
  readonly holdsProcess?: boolean;
  readonly keepalive?: KeepaliveOptions;
  /** After a failed attempt to connect. Default 1 s, times 1.6 each time, at most 120 s, 20 % by chance. */
  readonly backoff?: Partial<BackoffOptions>;
  /** Default 20 s. */
  readonly connectTimeoutMs?: number;
  /** Without a call for this long, the connections are closed. Default 30 min. */
  readonly idleTimeoutMs?: number;
  /** Default 4 MiB. */
  readonly maxReceiveMessageBytes?: number;
  readonly maxSendMessageBytes?: number;
  /** Calls that may wait for a connection. Default 10,000. */
  readonly pendingCallsMax?: number;
  /** What a call may keep for another attempt, by its retry or hedging policy. Default 1 MiB. */
  readonly retryBytesPerCallMax?: number;
  /** The same for all calls together. Default 16 MiB. */
  readonly retryBytesMax?: number;
  /** For calls that bring none of their own. */
  readonly credentials?: CallCredentials;
  /** Lets credentials of calls go over connections without TLS, where everybody on the way can read them. */
  readonly allowPlainCredentials?: boolean;
  /** The first is the outermost. */
  readonly interceptors?: readonly ClientInterceptor[];
  /** Told of every change of state. */
  readonly onStateChange?: (state: ChannelState) => void;
}

export interface ChannelDependencies {
  readonly clock?: Clock;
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
}

const factories = {
  wanted: "an object of functions",
  accepts: (value: unknown) =>
    Kind.object.accepts(value) && Object.values(value as object).every(Kind.function.accepts),
};

export const channelRules = new GrpcRules<ChannelOptions>(
  "a channel",
  {
    // `true` and `false` say whether.
    tls: Kind.either(Kind.object, Kind.boolean),
    http2Options: http2OptionRules,
    streamHighWaterBytes: byteLimitKind,
    balancer: Kind.either(Kind.text, Kind.object),
    balancers: factories,
    resolvers: factories,
    dns: new GrpcRules<DnsResolverOptions>("dns", {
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
    backoff: new GrpcRules<BackoffOptions>("backoff", {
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
    timeoutMs: hint("give it with each call, or `timeout` in serviceConfig"),
    metadata: hint("give it with each call, or add it in `credentials` or an interceptor"),
    "grpc.service_config": insteadOf("serviceConfig"),
    "grpc.default_authority": insteadOf("authority"),
    "grpc.ssl_target_name_override": insteadOf("authority"),
    "grpc.enable_http_proxy": insteadOf("proxy"),
  },
);
