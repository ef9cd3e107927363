// What a server and its addresses can be told, and the rules by which it is read.

import { hint, insteadOf } from "../../../base/options/lenient-rules.ts";
import { Kind } from "../../../base/options/option-rules.ts";
import type { Network, NetworkListenOptions } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { ListenOptions } from "../../http2/listener.ts";
import { http2OptionRules, streamLimit } from "../../http2/options.ts";
import { keepaliveRules, type PingPolicy } from "../keepalive.ts";
import { byteLimitKind, GrpcRules, grpcJsAdvice, tlsAdvice } from "../option-kinds.ts";
import type { CallAdmission, MethodInfo, ServerInterceptor } from "../types.ts";
import type { ConnectionOptions } from "./server-connections.ts";
import type { SlowCallOptions } from "./slow-calls.ts";

export interface GrpcServerOptions extends ConnectionOptions {
  /** Default 4 MiB. */
  readonly maxReceiveMessageBytes?: number;
  /** Default 2 GiB - 1. */
  readonly maxSendMessageBytes?: number;
  /** What partly received messages of all calls may hold together. Default 256 MiB. */
  readonly partialMessageBytesMax?: number;
  /** Buffered output of one stream above which `write` returns false. Default 64 KiB. */
  readonly streamHighWaterBytes?: number;
  /** Counts calls, and refuses those beyond a limit before anything else looks at them. */
  readonly admission?: CallAdmission | undefined;
  /** The first is the outermost. */
  readonly interceptors?: readonly ServerInterceptor[];
  /** Calls that one connection may have open; more wait at the client. Default 10,000. */
  readonly maxConcurrentStreams?: number;
  /** Told of unary calls that took longer than a threshold. */
  readonly slowCalls?: SlowCallOptions;
  /** Asked when a call fails with this message; what it returns, printable ASCII, is the trailer `portal-cause`. */
  readonly causeOfFailure?: (message: string) => string | undefined;
  /** Told of exceptions out of handlers that are no StatusError. Default: a process warning, at most one a second. */
  readonly onHandlerError?: (error: unknown, method: MethodInfo) => void;
  /**
   * True for a server whose handlers and interceptors enter no AsyncLocalStorage: its calls then go without an asynchronous
   * context of their own, which saves a little of each. Default false.
   */
  readonly sharesContext?: boolean;
}

export interface GrpcServerDependencies {
  readonly clock?: Clock;
  /** @internal */
  readonly network?: Network;
  /** For the jitter of connections' age. */
  readonly random?: () => number;
}

export type GrpcListenOptions = Omit<ListenOptions, "onGrpcStream" | "sessionEvents">;

/** One without any hook would let every call pass, also where it was meant to check who calls. */
const interceptorKind = {
  wanted: "what onCall(fn) gives, or an object with begin, wrap, wrapUnary or wrapStream",
  accepts(value: unknown) {
    // What `isWanted && interceptor` leaves.
    if (value === false) return true;
    const { begin, wrap, wrapUnary, wrapStream } = (value ?? {}) as ServerInterceptor;
    const hooks = [begin, wrap, wrapUnary, wrapStream].filter((hook) => hook !== undefined);
    if (hooks.length > 0) return hooks.every(Kind.function.accepts);
    // `{}` stands for one that is turned off.
    return value?.constructor === Object && Object.values(value).every((one) => one === undefined);
  },
};

export const serverRules = new GrpcRules<GrpcServerOptions>(
  "a server",
  {
    maxReceiveMessageBytes: byteLimitKind,
    maxSendMessageBytes: byteLimitKind,
    partialMessageBytesMax: byteLimitKind,
    streamHighWaterBytes: byteLimitKind,
    admission: Kind.object,
    interceptors: Kind.listOf(interceptorKind),
    maxConcurrentStreams: streamLimit,
    slowCalls: new GrpcRules<SlowCallOptions>("slowCalls", {
      thresholdMs: Kind.timeout,
      report: Kind.function,
      observe: Kind.function,
    }),
    causeOfFailure: Kind.function,
    onHandlerError: Kind.function,
    sharesContext: Kind.boolean,
    keepalive: keepaliveRules,
    pingPolicy: new GrpcRules<PingPolicy>("pingPolicy", {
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
      ["port", "host", "tls", "http2Options"].map((name) => [name, hint("give it to listen()")]),
    ),
  },
);

export const listenRules = new GrpcRules<GrpcListenOptions & NetworkListenOptions>(
  "listen()",
  {
    host: Kind.text,
    // Digits too, as they come from the environment.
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
    address: insteadOf("port", "give host and port"),
    keepalive: hint("give it to the server"),
  },
);
