// The production transport. It uses one gRPC channel for all endpoints, and the channel fails over
// to the next endpoint when a connection is lost.

import { formatAddress } from "../../base/text/address.ts";
import { Channel, type ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import { onlyGrpcProxy } from "../../rpc/grpc/client/proxy-choice.ts";
import {
  AuthDefinition,
  ClusterDefinition,
  KVDefinition,
  LeaseDefinition,
  MaintenanceDefinition,
  WatchDefinition,
} from "../../wire/generated/rpc.ts";
import { parseEndpoint } from "./endpoint.ts";
import type { Transport } from "./transport.ts";

/** The options of node:tls, such as `ca`, `cert`, `key`, `rejectUnauthorized` and `servername`. */
export type TlsOptions = NonNullable<ChannelOptions["tls"]>;

export interface TransportOptions {
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly holdsProcess?: boolean;
  readonly connectTimeoutMs: number;
  readonly maxReceiveMessageBytes: number;
}

/**
 * HTTP/2 keepalive settings. The ping interval stays above etcd's enforced minimum of 5 s. As a
 * result, a dead connection is detected too late to save a lease of only a few seconds.
 */
const keepalive = { timeMs: 10_000, timeoutMs: 5_000, permitWithoutStream: false } as const;
const backoff = { initialMs: 50, maxMs: 2_000 } as const;

/**
 * Creates a transport that connects on its first call. Throws a `PortalError` with INVALID_ARGUMENT
 * if an endpoint is malformed.
 */
export function connectTransport(options: TransportOptions): Transport {
  const endpoints = options.endpoints.map((text) => parseEndpoint(text));
  const isSecure = options.tls !== undefined || endpoints.some((endpoint) => endpoint.secure);
  const channel = new Channel(endpoints.map(channelTarget), {
    ...(isSecure && { tls: options.tls ?? {} }),
    connectTimeoutMs: options.connectTimeoutMs,
    maxReceiveMessageBytes: options.maxReceiveMessageBytes,
    keepalive,
    backoff,
    holdsProcess: options.holdsProcess ?? false,
    ...onlyGrpcProxy(),
    userAgent: "portal-client",
  });
  return transportOver(channel);
}

export function transportOver(channel: Channel): Transport {
  return {
    kv: createClient(KVDefinition, channel),
    watch: createClient(WatchDefinition, channel),
    lease: createClient(LeaseDefinition, channel),
    cluster: createClient(ClusterDefinition, channel),
    maintenance: createClient(MaintenanceDefinition, channel),
    auth: createClient(AuthDefinition, channel),
    close: () => channel.close(),
  };
}

function channelTarget(endpoint: ReturnType<typeof parseEndpoint>): string {
  if (endpoint.kind === "unix") return `unix:${endpoint.path}`;
  return formatAddress(endpoint.host, endpoint.port);
}
