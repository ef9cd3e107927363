// Translates grpc-js options, such as "grpc.keepalive_time_ms", to transport options. Unknown
// options are ignored, as in grpc-js, because libraries keep their own settings in the same object.

import type { ChannelOptions as TransportOptions } from "../grpc/client/channel-options.ts";
import type { GrpcServerOptions } from "../grpc/server/server.ts";
import type { Http2Options } from "../http2/types.ts";
import { LogVerbosity } from "./constants.ts";
import type { Untyped } from "./definitions.ts";
import { log } from "./logging.ts";

/** The names of the supported options that take a string. */
type TextOption =
  | "grpc.default_authority"
  | "grpc.primary_user_agent"
  | "grpc.secondary_user_agent"
  | "grpc.service_config"
  | "grpc.ssl_target_name_override";

/** The names of the supported options that take a number. */
type NumberOption =
  | "grpc.client_idle_timeout_ms"
  | "grpc.default_compression_algorithm"
  | "grpc.dns_min_time_between_resolutions_ms"
  | "grpc.enable_channelz"
  | "grpc.enable_http_proxy"
  | "grpc.enable_retries"
  | "grpc.initial_reconnect_backoff_ms"
  | "grpc.keepalive_permit_without_calls"
  | "grpc.keepalive_time_ms"
  | "grpc.keepalive_timeout_ms"
  | "grpc.max_concurrent_streams"
  | "grpc.max_connection_age_grace_ms"
  | "grpc.max_connection_age_ms"
  | "grpc.max_connection_idle_ms"
  | "grpc.max_receive_message_length"
  | "grpc.max_reconnect_backoff_ms"
  | "grpc.max_send_message_length"
  | "grpc.per_rpc_retry_buffer_size"
  | "grpc.retry_buffer_size"
  | "grpc.server_call_metric_recording"
  | "grpc.service_config_disable_resolution"
  | "grpc.use_local_subchannel_pool"
  | "grpc-node.flow_control_window"
  | "grpc-node.retry_max_attempts_limit";

/**
 * The options of a channel or a server, under the names that grpc-js uses. Unknown options are
 * ignored.
 */
export interface ChannelOptions
  extends Partial<Record<TextOption, string>>,
    Partial<Record<NumberOption, number>> {
  [name: string]: Untyped;
}

/** The value that means "no limit" in gRPC options, for both bytes and milliseconds. */
export const unlimited = 0x7fffffff;

/**
 * Maximum number of queued calls. It is high because grpc-js has no such limit, so applications
 * start whole batches at once.
 */
const maxWaitingCalls = 1_000_000;

export function channelSettings(options: ChannelOptions): TransportOptions {
  const agents = [
    options["grpc.primary_user_agent"],
    "grpc-node-js/portal",
    options["grpc.secondary_user_agent"],
  ];
  return withoutUndefined({
    ...messageLimits(options),
    authority: options["grpc.default_authority"],
    userAgent: agents.filter(Boolean).join(" "),
    keepalive: keepaliveOf(options, numberOf(options, "grpc.keepalive_permit_without_calls") === 1),
    backoff: withoutUndefined({
      initialMs: positiveNumberOf(options, "grpc.initial_reconnect_backoff_ms"),
      maxMs: positiveNumberOf(options, "grpc.max_reconnect_backoff_ms"),
    }),
    dns: withoutUndefined({
      minIntervalMs: numberOf(options, "grpc.dns_min_time_between_resolutions_ms"),
      serviceConfig: numberOf(options, "grpc.service_config_disable_resolution") === 0,
    }),
    idleTimeoutMs: positiveNumberOf(options, "grpc.client_idle_timeout_ms"),
    retryBytesPerCallMax: positiveNumberOf(options, "grpc.per_rpc_retry_buffer_size"),
    retryBytesMax: positiveNumberOf(options, "grpc.retry_buffer_size"),
    pendingCallsMax: maxWaitingCalls,
    http2Options: { ...http2Settings(options), pendingStreamsMax: maxWaitingCalls },
    allowPlainCredentials: true,
    proxy: numberOf(options, "grpc.enable_http_proxy") === 0 ? (false as const) : undefined,
  });
}

export function serverSettings(options: ChannelOptions): GrpcServerOptions {
  return withoutUndefined({
    ...messageLimits(options),
    keepalive: keepaliveOf(options, true),
    // grpc-js does not limit how often clients may ping.
    pingPolicy: { minTimeMs: 0, permitWithoutStream: true },
    maxConcurrentStreams: positiveNumberOf(options, "grpc.max_concurrent_streams"),
    maxConnectionAgeMs: positiveNumberOf(options, "grpc.max_connection_age_ms"),
    maxConnectionAgeGraceMs: positiveNumberOf(options, "grpc.max_connection_age_grace_ms"),
    maxConnectionIdleMs: positiveNumberOf(options, "grpc.max_connection_idle_ms"),
  });
}

export function http2Settings(options: ChannelOptions): Http2Options {
  const bytes = positiveNumberOf(options, "grpc-node.flow_control_window");
  return withoutUndefined({ streamWindowBytes: bytes, connectionWindowBytes: bytes });
}

/**
 * Returns a numeric option. Numeric strings are accepted, since they often come from environment
 * variables. Any other value is logged and ignored, because grpc-js does not reject it either.
 */
export function numberOf(options: ChannelOptions, name: NumberOption): number | undefined {
  const value = options[name];
  if (value === undefined || value === null) return undefined;
  if (!Number.isNaN(Number(value))) return Math.min(Math.ceil(Number(value)), unlimited);
  log(LogVerbosity.ERROR, `Ignoring the option ${name}: it must be a number, but is ${value}`);
  return undefined;
}

/**
 * Returns a positive numeric option. Zero and negative values return undefined, which selects the
 * default.
 */
export function positiveNumberOf(options: ChannelOptions, name: NumberOption): number | undefined {
  const amount = numberOf(options, name) ?? 0;
  return amount > 0 ? amount : undefined;
}

function messageLimits(options: ChannelOptions) {
  const limitOf = (name: NumberOption) => {
    const bytes = numberOf(options, name);
    return bytes === -1 ? unlimited : bytes;
  };
  return {
    maxReceiveMessageBytes: limitOf("grpc.max_receive_message_length"),
    maxSendMessageBytes: limitOf("grpc.max_send_message_length"),
  };
}

function keepaliveOf(options: ChannelOptions, permitWithoutStream: boolean) {
  const timeMs = positiveNumberOf(options, "grpc.keepalive_time_ms");
  const timeoutMs = positiveNumberOf(options, "grpc.keepalive_timeout_ms") ?? 20_000;
  return timeMs === undefined ? undefined : { timeMs, timeoutMs, permitWithoutStream };
}

type Defined<All> = { [Name in keyof All]?: Exclude<All[Name], undefined> };

function withoutUndefined<All extends object>(all: All): Defined<All> {
  return Object.fromEntries(
    Object.entries(all).filter(([, value]) => value !== undefined),
  ) as Defined<All>;
}
