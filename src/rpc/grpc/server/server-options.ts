// The options of a server and its listeners, and their validation rules.

import { hint, insteadOf, Kind } from "../../../base/options/option-rules.ts";
import type { Network, NetworkListenOptions } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { TurnClock } from "../../../io/time/turn-clock.ts";
import type { ListenOptions } from "../../http2/listener.ts";
import { http2OptionRules, streamLimit } from "../../http2/options.ts";
import type { Failure } from "../failure.ts";
import { keepaliveRules, type PingPolicy } from "../keepalive.ts";
import { byteLimitKind, grpcJsAdvice, grpcOptionRules, tlsAdvice } from "../option-kinds.ts";
import type { CallAdmission, ServerInterceptor } from "../server-types.ts";
import type { MethodInfo } from "../types.ts";
import type { TapFactory } from "./method-table.ts";
import type { ServerCore } from "./server-call.ts";
import type { ConnectionOptions } from "./server-connections.ts";
import type { SlowCallOptions } from "./slow-calls.ts";

/** The limits, interceptors and error handling of a `GrpcServer`. */
export interface GrpcServerOptions extends ConnectionOptions {
  /** Maximum size of a request message. Default 4 MiB. */
  readonly maxReceiveMessageBytes?: number;
  /** Maximum size of a response message. Default 2 GiB - 1. */
  readonly maxSendMessageBytes?: number;
  /** Maximum total size of the partially received messages of all calls. Default 256 MiB. */
  readonly partialMessageBytesMax?: number;
  /**
   * Number of buffered output bytes above which a stream's `write` returns false. Default 64 KiB.
   */
  readonly streamHighWaterBytes?: number;
  /** Admission control, which can reject a call before any interceptor or handler runs. */
  readonly admission?: CallAdmission | undefined;
  /** Interceptors that wrap every call. The first one is the outermost. */
  readonly interceptors?: readonly ServerInterceptor[];
  /**
   * Maximum number of concurrent calls per connection. The client queues further calls. Default
   * 10,000.
   */
  readonly maxConcurrentStreams?: number;
  /** Reports unary calls that take longer than a threshold. */
  readonly slowCalls?: SlowCallOptions;
  /**
   * Called with the status message of each failed call. A returned string, which must be printable
   * ASCII, is sent in the `portal-cause` trailer.
   */
  readonly causeOfFailure?: (message: string) => string | undefined;
  /**
   * Called with handler exceptions other than StatusError. The default emits a process warning, at
   * most once per second.
   */
  readonly onHandlerError?: (error: unknown, method: MethodInfo) => void;
  /**
   * If true, calls do not get their own async context, which makes each call slightly cheaper. Set
   * this only if no handler or interceptor enters an AsyncLocalStorage. Default false.
   */
  readonly sharesContext?: boolean;
}

/** Replacements for the clock and randomness, intended for tests. */
export interface GrpcServerDependencies {
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** @internal */
  readonly network?: Network;
  /** @internal Rewords the status of a call that the server itself refuses or fails. */
  readonly rewordFailure?: (failure: Failure, path: string) => string;
  /** @internal Accepts every content subtype, such as "application/grpc+json". */
  readonly acceptsAnyCodec?: boolean;
  /** @internal Returns the function that creates the tap of each call of a method. */
  readonly tapsOf?: (method: MethodInfo) => TapFactory;
  /** @internal Called before the status of a failed call is sent. It may reset the stream instead. */
  readonly beforeFailure?: ServerCore["beforeFailure"];
  /** @internal The clock of `slowCalls`, if others share it. */
  readonly turnClock?: TurnClock;
  /** The source of randomness for the jitter of `maxConnectionAgeMs`. */
  readonly random?: () => number;
}

/** The address, TLS settings and HTTP handlers of `GrpcServer.listen`. */
export type GrpcListenOptions = Omit<ListenOptions, "onGrpcStream" | "sessionEvents">;

/**
 * Validates an interceptor. An object without a known hook is rejected, because it would let every
 * call through even if it was meant to authenticate them.
 */
const interceptorKind = {
  wanted: "the result of onCall(fn), or an object with begin, wrap, wrapUnary or wrapStream",
  accepts(value: unknown) {
    // Accept false, so that `condition && interceptor` works.
    if (value === false) return true;
    const { begin, wrap, wrapUnary, wrapStream } = (value ?? {}) as ServerInterceptor;
    const hooks = [begin, wrap, wrapUnary, wrapStream].filter((hook) => hook !== undefined);
    if (hooks.length > 0) return hooks.every(Kind.function.accepts);
    // Accept `{}` as a disabled interceptor.
    return value?.constructor === Object && Object.values(value).every((one) => one === undefined);
  },
};

export const serverRules = grpcOptionRules<GrpcServerOptions>(
  "a server",
  {
    maxReceiveMessageBytes: byteLimitKind,
    maxSendMessageBytes: byteLimitKind,
    partialMessageBytesMax: byteLimitKind,
    streamHighWaterBytes: byteLimitKind,
    admission: Kind.object,
    interceptors: Kind.listOf(interceptorKind),
    maxConcurrentStreams: streamLimit,
    slowCalls: grpcOptionRules<SlowCallOptions>("slowCalls", {
      thresholdMs: Kind.timeout,
      report: Kind.function,
      observe: Kind.function,
    }),
    causeOfFailure: Kind.function,
    onHandlerError: Kind.function,
    sharesContext: Kind.boolean,
    keepalive: keepaliveRules,
    pingPolicy: grpcOptionRules<PingPolicy>("pingPolicy", {
      minTimeMs: Kind.duration,
      permitWithoutStream: Kind.boolean,
    }),
    maxConnectionAgeMs: Kind.duration,
    maxConnectionAgeGraceMs: Kind.duration,
    maxConnectionIdleMs: Kind.duration,
  },
  {
    ...grpcJsAdvice,
    ...Object.fromEntries(
      ["port", "host", "tls", "http2Options"].map((name) => [name, hint("pass it to listen()")]),
    ),
  },
);

export const listenRules = grpcOptionRules<GrpcListenOptions & NetworkListenOptions>(
  "listen()",
  {
    host: Kind.text,
    // Accept numeric strings too, because the port often comes from an environment variable.
    port: {
      wanted: "a number from 0 to 65535",
      accepts: (value) => /^\d+$/.test(String(value).trim()) && Number(value) <= 65_535,
    },
    path: Kind.text,
    exclusive: Kind.boolean,
    tls: Kind.object,
    alsoPlain: Kind.boolean,
    tlsRules: Kind.object,
    http2Options: http2OptionRules,
    onPlainStream: Kind.function,
    httpHandler: Kind.function,
    httpBodyBytesMax: byteLimitKind,
    onSession: Kind.function,
    backlog: Kind.count,
    isOpenToAll: Kind.boolean,
    keepAliveMs: Kind.duration,
  },
  {
    ...tlsAdvice,
    credentials: insteadOf("tls"),
    address: insteadOf("port", "use host and port"),
    keepalive: hint("pass it to the server's constructor"),
  },
);
