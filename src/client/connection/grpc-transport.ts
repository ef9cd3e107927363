// The production transport. It uses one gRPC channel for all endpoints, and the channel fails over
// to the next endpoint when a connection is lost. `Failover` replaces the channel if its member
// stops serving without closing the connection. An embedded member is reached through a `LocalChannel`.

import { formatAddress } from "../../base/text/address.ts";
import { systemClock } from "../../io/time/clock.ts";
import { maxReachMs } from "../../io/time/failover-timing.ts";
import { Channel, type ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import type { Client as RpcClient, StartCall } from "../../rpc/grpc/client-types.ts";
import type { LocalConnection } from "../../rpc/grpc/local-connection.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import type { ResolverFactory } from "../../rpc/grpc/resolver/resolver.ts";
import { onlyGrpcProxy } from "../../rpc/grpc/subchannel/proxy-choice.ts";
import {
  AuthDefinition,
  ClusterDefinition,
  type KVDefinition,
  LeaseDefinition,
  MaintenanceDefinition,
  WatchDefinition,
} from "../../wire/generated/rpc.ts";
import { withFastDecoders } from "../../wire/kv-responses.ts";
import { invalidArgument } from "../errors.ts";
import { maxCalls } from "./call-order.ts";
import { parseEndpoint } from "./endpoint.ts";
import { Failover } from "./failover.ts";
import { LocalChannel } from "./local/local-channel.ts";

/** The options of node:tls, such as `ca`, `cert`, `key`, `rejectUnauthorized` and `servername`. */
export type TlsOptions = NonNullable<ChannelOptions["tls"]>;

export interface TransportOptions {
  readonly endpoints: readonly string[];
  readonly local?: LocalConnection | undefined;
  readonly tls: TlsOptions | undefined;
  readonly holdsProcess?: boolean;
  readonly idleTimeoutMs?: number | undefined;
  readonly hasChangingEndpoints?: boolean | undefined;
  readonly userAgent?: string | undefined;
  readonly connectTimeoutMs: number;
  readonly maxReceiveMessageBytes: number;
  /** Returns the client's current auth token, if it has one. */
  readonly token?: () => string | undefined;
}

/**
 * HTTP/2 keepalive settings. The ping interval stays above etcd's enforced minimum of 5 s. These
 * pings only end calls that cannot move to another member, so they need not be quick.
 */
const keepalive = { timeMs: 10_000, timeoutMs: 5_000, permitWithoutStream: false } as const;
const backoff = { initialMs: 50, maxMs: 1_000 } as const;

/**
 * Creates a transport that connects on its first call. Throws a `PortalError` with INVALID_ARGUMENT
 * if an endpoint or the CA is malformed.
 */
export function connectTransport(options: TransportOptions): Transport {
  const { local: connection, maxReceiveMessageBytes, userAgent = "portal-client" } = options;
  if (connection) {
    const limits = { maxReceiveMessageBytes, maxCalls: 2 * maxCalls };
    return transportOver(
      new LocalChannel({ ...limits, userAgent }, { connection, clock: systemClock }),
    );
  }
  const endpoints = options.endpoints.map((text) => parseEndpoint(text));
  if (options.tls) requirePemCa(options.tls);
  const isSecure = options.tls !== undefined || endpoints.some((endpoint) => endpoint.secure);
  const targets = endpoints.map(channelTarget);
  const channelOptions = {
    ...(isSecure && { tls: options.tls ?? {} }),
    connectTimeoutMs: options.connectTimeoutMs,
    maxReceiveMessageBytes,
    ...(options.idleTimeoutMs && { idleTimeoutMs: options.idleTimeoutMs }),
    keepalive,
    backoff,
    holdsProcess: options.holdsProcess ?? false,
    ...onlyGrpcProxy(),
    // `CallOrder` limits the calls, so that a client accepts as many before it connects as afterwards.
    pendingCallsMax: 2 * maxCalls,
    http2Options: { keepsOrder: true, pendingStreamsMax: 2 * maxCalls },
    userAgent,
  };
  const openChannel = (order: readonly string[], searchEnd?: AbortSignal) => {
    const internal = { lateConnectMs: maxReachMs };
    if (!searchEnd) return new Channel(order, channelOptions, internal);
    const resolvers = { members: firstUntil(order, searchEnd) };
    return new Channel(`members:///${order}`, { ...channelOptions, resolvers }, internal);
  };
  if (new Set(targets).size < 2 && !options.hasChangingEndpoints)
    return transportOver(openChannel(targets));
  const failover = new Failover(targets, {
    clock: systemClock,
    openChannel,
    probe: (channel, signal) => probe(channel, signal, options.token?.()),
  });
  const setEndpoints = (texts: readonly string[]) =>
    failover.setTargets(texts.map(parseEndpoint).map(channelTarget));
  return { ...transportOver(failover), failover, setEndpoints };
}

/** Resolves to the first of the targets, and to all of them once `signal` has aborted. */
function firstUntil(targets: readonly string[], signal: AbortSignal): ResolverFactory {
  return (_, listener) => {
    const report = () => {
      const addresses = signal.aborted ? targets : targets.slice(0, 1);
      listener.onResolved({ endpoints: addresses.map((address) => ({ address })) });
    };
    signal.addEventListener("abort", report);
    report();
    return { resolveNow() {}, close: () => signal.removeEventListener("abort", report) };
  };
}

/** Node ignores text that is not PEM, and then trusts no server. */
function requirePemCa({ ca, rejectUnauthorized }: TlsOptions): void {
  if (rejectUnauthorized === false || typeof ca !== "string" || /^$|-----BEGIN/.test(ca)) return;
  throw invalidArgument(
    "Cannot create a client: tls.ca takes a certificate in PEM format, not the name of a file. Pass readFileSync(path)",
  );
}

/** Lists the members, which needs a quorum but no permission and reads no keys. */
function probe(channel: Channel, signal: AbortSignal, token: string | undefined): Promise<unknown> {
  const metadata = new Metadata({ hasleader: "true", ...(token && { token }) });
  const cluster = createClient(ClusterDefinition, channel);
  return cluster.memberList({ linearizable: true }, { signal, metadata });
}

/** The members that `Channel`, `Failover` and `LocalChannel` have in common. */
interface CallStarter {
  readonly start: StartCall;
  readonly keepsOrder: boolean | undefined;
  close(): Promise<void>;
}

export function transportOver(calls: CallStarter): Transport {
  // The stubs need only `start` of a channel.
  const channel = calls as Channel;
  return {
    kv: createClient(withFastDecoders(), channel),
    watch: createClient(WatchDefinition, channel),
    lease: createClient(LeaseDefinition, channel),
    cluster: createClient(ClusterDefinition, channel),
    maintenance: createClient(MaintenanceDefinition, channel),
    auth: createClient(AuthDefinition, channel),
    keepsOrder: () => channel.keepsOrder,
    close: () => channel.close(),
  };
}

function channelTarget(endpoint: ReturnType<typeof parseEndpoint>): string {
  if (endpoint.kind === "unix") return `unix:${endpoint.path}`;
  return formatAddress(endpoint.host, endpoint.port);
}

/**
 * The interface between the client and its RPC layer, with one stub per service. Production uses a
 * gRPC channel, and tests use a fake.
 */
export interface Transport {
  readonly kv: RpcClient<KVDefinition>;
  readonly watch: RpcClient<WatchDefinition>;
  readonly lease: RpcClient<LeaseDefinition>;
  readonly cluster: RpcClient<ClusterDefinition>;
  readonly maintenance: RpcClient<MaintenanceDefinition>;
  readonly auth: RpcClient<AuthDefinition>;
  /** Present if the transport has several endpoints, or may get them. */
  readonly failover?: Failover;
  /** Present together with `failover`. The schemes do not change whether TLS is used. */
  setEndpoints?(endpoints: readonly string[]): void;
  /** Whether the server executes writes in the order in which they are sent, once it is connected. */
  keepsOrder?(): boolean | undefined;
  /** Fails the calls in flight with CANCELLED and closes the connections. */
  close(): Promise<void>;
}
