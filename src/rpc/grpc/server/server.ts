// The gRPC server, which registers methods and dispatches HTTP/2 streams to their handlers. It has
// no built-in services. The hot path costs one identity comparison of the header list and one
// object per call.

import type { SecureContextOptions } from "node:tls";
import { inOwnContext } from "../../../base/async/call-context.ts";
import { emitAsWarning, invokeCallback } from "../../../base/async/invoke-callback.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Kind, withoutNullish } from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { HttpHandler } from "../../http2/http-handler.ts";
import {
  type Acceptor,
  acceptor,
  type Listener,
  type ListenOptions,
  listen,
} from "../../http2/listener.ts";
import { withHighWater } from "../../http2/options.ts";
import type {
  HeaderList,
  Http2Session,
  Http2Stream,
  SessionEvents,
  StreamReceiver,
} from "../../http2/types.ts";
import { acceptEncoding } from "../compression.ts";
import { DeadlineWheel } from "../deadline-wheel.ts";
import { describeMethod, methodInfoOf } from "../method-info.ts";
import { checkArgument, graceMsOf, serviceKind } from "../option-kinds.ts";
import type {
  AnyHandler,
  CallObserver,
  RawStreamOpener,
  RawUnaryHandler,
  ServerInterceptor,
  ServiceHandlers,
} from "../server-types.ts";
import type { MethodInfo, MethodKind, ServiceDefinition } from "../types.ts";
import { HandlerErrors } from "./handler-errors.ts";
import {
  type CallHead,
  type ClientCalls,
  type MethodStats,
  MethodTable,
  type RegisteredMethod,
} from "./method-table.ts";
import type { ServerCore } from "./server-call.ts";
import { ServerConnections } from "./server-connections.ts";
import {
  type GrpcListenOptions,
  type GrpcServerDependencies,
  type GrpcServerOptions,
  listenRules,
  serverRules,
} from "./server-options.ts";
import { methodStatistics, type ServerStatistics, sumOf } from "./server-statistics.ts";
import { ServerStreamCall } from "./server-stream-call.ts";
import { ServerUnaryCall } from "./server-unary-call.ts";
import { SlowCalls } from "./slow-calls.ts";
import { statusHeaders } from "./status-headers.ts";
import { typedStream, typedUnary, unimplementedHandler } from "./typed-service.ts";

export type { GrpcListenOptions, GrpcServerDependencies, GrpcServerOptions };

/** A gRPC server, which dispatches calls to the handlers of its services. */
export class GrpcServer {
  readonly #methods: MethodTable;
  readonly #services = new Map<string, ServiceDefinition>();
  readonly #core: ServerCore;
  readonly #interceptors: readonly ServerInterceptor[];
  readonly #beginInterceptors: readonly ServerInterceptor[];
  readonly #options: GrpcServerOptions;
  readonly #dependencies: GrpcServerDependencies;
  readonly #listeners = new Set<Listener>();
  readonly #acceptors = new Set<Acceptor>();
  readonly #connections: ServerConnections;
  /**
   * True if `tls` was mistakenly passed to the constructor. `listen` then requires its own `tls`
   * option, to avoid serving plaintext by accident.
   */
  readonly #expectsTls: boolean;
  /** The parsed headers of the last request. The next request usually has the same header list. */
  #lastHead: CallHead | undefined;

  constructor(userOptions: GrpcServerOptions = {}, dependencies: GrpcServerDependencies = {}) {
    const options = withoutNullish(serverRules.read(userOptions));
    this.#expectsTls = Boolean((userOptions as GrpcListenOptions | null)?.tls);
    const clock = dependencies.clock ?? systemClock;
    const onHandlerError = options.onHandlerError ?? new HandlerErrors(clock).report;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#methods = new MethodTable(dependencies.acceptsAnyCodec);
    this.#core = {
      clock,
      deadlines: new DeadlineWheel(clock),
      budget: new ByteBudget(options.partialMessageBytesMax ?? 256 * 1024 * 1024),
      maxReceiveMessageBytes: options.maxReceiveMessageBytes ?? 4 * 1024 * 1024,
      maxSendMessageBytes: options.maxSendMessageBytes ?? 0x7fffffff,
      streamHighWaterBytes: options.streamHighWaterBytes ?? 65_536,
      peers: new WeakMap(),
      admission: options.admission,
      slow: options.slowCalls && new SlowCalls(options.slowCalls, clock, dependencies.turnClock),
      onHandlerError: (error, method) => invokeCallback(onHandlerError, error, method),
      beforeFailure: dependencies.beforeFailure,
      causeOfFailure: guarded(options.causeOfFailure, undefined),
      rewordFailure: dependencies.rewordFailure,
      sharesContext: options.sharesContext ?? false,
    };
    this.#connections = new ServerConnections(options, dependencies);
    this.sessionEvents = this.#connections;
    this.#interceptors = options.interceptors ?? [];
    this.#beginInterceptors = this.#interceptors.filter(
      (interceptor) => interceptor.begin !== undefined,
    );
  }

  /**
   * Registers a service with typed handlers. Methods without a handler return UNIMPLEMENTED. Throws
   * if the service is already registered or a handler does not match any of its methods.
   */
  addService<Service extends ServiceDefinition>(
    service: Service,
    handlers: ServiceHandlers<Service>,
  ): void {
    checkArgument("The service to register", serviceKind, service);
    checkArgument(`The handlers of ${service.fullName}`, handlersKind, handlers);
    if (this.#services.has(service.fullName)) {
      throw new Error(`Cannot register service ${service.fullName}: it is already registered`);
    }
    const byName = handlers as Record<string, AnyHandler | undefined>;
    checkHandlers(service, byName);
    this.#services.set(service.fullName, service);
    for (const [key, method] of Object.entries(service.methods)) {
      const info = describeMethod(service, method);
      const { path, kind } = info;
      // A method that already has a raw handler keeps it.
      if (byName[key] === undefined && this.#methods.get(path) !== undefined) continue;
      let handler = byName[key]?.bind(handlers) ?? unimplementedHandler(info);
      for (const interceptor of this.#interceptors.toReversed()) {
        handler = interceptor.wrap?.(info, handler) ?? handler;
      }
      if (kind === "unary") {
        this.#add(path, kind, typedUnary(method, handler), undefined);
      } else {
        this.#add(path, kind, undefined, typedStream(method, handler));
      }
    }
  }

  /**
   * Registers a unary method that handles serialized messages. The handler may retain the request
   * buffer.
   */
  addRawUnary(path: string, handler: RawUnaryHandler): void {
    this.#add(path, "unary", handler, undefined);
  }

  /**
   * Registers a streaming method that handles serialized messages. For the kind "server-stream",
   * the single request is delivered when the client half-closes.
   */
  addRawStream(
    path: string,
    opener: RawStreamOpener,
    kind: Exclude<MethodKind, "unary"> = "bidi",
  ): void {
    this.#add(path, kind, undefined, opener);
  }

  /** Registers a raw handler, wrapped in the interceptors with the first one outermost. */
  #add(
    path: string,
    kind: MethodKind,
    unary: RawUnaryHandler | undefined,
    stream: RawStreamOpener | undefined,
  ): void {
    checkArgument(`The handler of ${path}`, Kind.function, unary ?? stream);
    const method = methodInfoOf(path, kind);
    let handler = unary;
    let opener = stream;
    for (const interceptor of this.#interceptors.toReversed()) {
      if (handler) handler = interceptor.wrapUnary?.(method, handler) ?? handler;
      if (opener) opener = interceptor.wrapStream?.(method, opener) ?? opener;
    }
    this.#methods.add(path, kind, handler, opener, this.#dependencies.tapsOf?.(method));
    this.#lastHead = undefined;
  }

  /**
   * Unregisters a method. Calls in flight continue, and new calls get UNIMPLEMENTED. Removing a
   * service's last method also removes the service. Returns false if the method was not registered.
   */
  removeMethod(path: string): boolean {
    this.#lastHead = undefined;
    if (!this.#methods.remove(path)) return false;
    const { service } = methodInfoOf(path, "unary");
    if (!this.#methods.services.has(service)) this.#services.delete(service);
    return true;
  }

  /** Returns the service definitions registered with `addService`. */
  services(): IterableIterator<ServiceDefinition> {
    return this.#services.values();
  }

  /** Returns the names of all services, including those that have only raw methods. */
  serviceNames(): ReadonlySet<string> {
    return this.#methods.services;
  }

  /** Yields every registered method with its counters. */
  *methodStats(): IterableIterator<{
    /** The path, name and kind of the method. */
    readonly method: MethodInfo;
    /** The method's live counters, which are not a copy. */
    readonly stats: MethodStats;
  }> {
    for (const method of this.#methods.values()) yield { method, stats: method.stats };
  }

  /** Returns a snapshot of the server's counters, addresses and connections. */
  statistics(): ServerStatistics {
    const methods = [...this.#methods.values()].map(methodStatistics);
    const addresses = [...this.#listeners].map((listener) => listener.address);
    return {
      calls: sumOf(methods),
      methods,
      addresses,
      connections: this.#connections.statistics(),
    };
  }

  /** Returns call counts, keyed by the `client-api-version` header that clients send. */
  clientCalls(): ReadonlyMap<string, Readonly<ClientCalls>> {
    return this.#methods.clientCalls;
  }

  /** Starts serving on an address. Call it again to serve on several addresses. */
  async listen(options: GrpcListenOptions): Promise<Listener> {
    const listener = await listen(this.#listenOptions(options), this.#dependencies);
    this.#listeners.add(listener);
    return listener;
  }

  /**
   * Returns an acceptor that serves connections accepted elsewhere. `shutdown` closes those
   * connections too.
   */
  acceptor(options: Pick<GrpcListenOptions, "http2Options"> = {}): Acceptor {
    const created = acceptor(this.#listenOptions(options), this.#dependencies);
    this.#acceptors.add(created);
    return created;
  }

  #listenOptions(userOptions: GrpcListenOptions): ListenOptions {
    checkArgument("The options of listen()", Kind.object, userOptions ?? {});
    const options = withoutNullish(listenRules.read(userOptions));
    if (this.#expectsTls && userOptions?.tls === undefined) {
      throw new StatusError(
        Status.INVALID_ARGUMENT,
        "Cannot listen: tls is not a server option, so pass it to listen()",
      );
    }
    const admits = guarded(options.onSession, false);
    const { maxConcurrentStreams } = this.#options;
    return {
      httpHandler: refuseHttp,
      ...options,
      http2Options: {
        ...(maxConcurrentStreams !== undefined && { maxConcurrentStreams }),
        ...withHighWater(options.http2Options, this.#core.streamHighWaterBytes),
      },
      onGrpcStream: this.onStream,
      sessionEvents: this.#connections,
      onSession: (session) => {
        if (admits?.(session) === false) return false;
        this.#connections.add(session);
        return true;
      },
    };
  }

  /**
   * Replaces the certificates of all TLS listeners, for new connections only. Throws if the
   * certificates are invalid.
   */
  setSecureContext(options: SecureContextOptions): void {
    for (const listener of this.#listeners) listener.setSecureContext(options);
  }

  /**
   * Stops the server gracefully. It closes every listener and sends GOAWAY to the clients. Calls in
   * flight get `graceMs` to finish and are then cancelled. Calling it again can shorten the grace
   * period but not extend it. `graceMs` defaults to 10,000.
   */
  async shutdown(graceMs = 10_000): Promise<void> {
    const limitMs = graceMsOf(graceMs);
    const closeAll = (open: Set<Listener | Acceptor>) =>
      [...open].map((one) => one.close(limitMs).then(() => open.delete(one)));
    await Promise.all([this.#listeners, this.#acceptors].flatMap(closeAll));
  }

  /** An alias of `shutdown`, for consistency with the package's other resources. */
  close(graceMs?: number): Promise<void> {
    return this.shutdown(graceMs);
  }

  /** Calls `shutdown` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown();
  }

  /**
   * Starts managing a new connection.
   *
   * @deprecated Use `acceptor`. This method is meant for the package's own listeners.
   */
  onSession(session: Http2Session): void {
    this.#connections.add(session);
  }

  /** @deprecated Use `acceptor`. */
  readonly sessionEvents: SessionEvents;

  /**
   * Dispatches a new HTTP/2 stream to its method.
   *
   * @deprecated Use `acceptor`. This function is meant for the package's own listeners.
   */
  readonly onStream = (
    stream: Http2Stream,
    headers: HeaderList,
    endStream: boolean,
  ): StreamReceiver => {
    let head = this.#lastHead;
    if (head === undefined || head.headers !== headers) {
      head = this.#methods.readHead(headers);
      this.#lastHead = head;
    }
    if (head.failure !== undefined) return refuse(stream, head, this.#core);
    const method = head.method as RegisteredMethod;
    if (method.unary !== undefined) {
      head.clientCalls.unary++;
      const call = new ServerUnaryCall(this.#core, stream, head);
      const { admission } = this.#core;
      if (admission !== undefined && !call.enter(admission)) return call;
      if (this.#beginInterceptors.length > 0) this.#beginInContext(call);
      if (endStream) call.onNoInput();
      return call;
    }
    head.clientCalls.stream++;
    const call = new ServerStreamCall(this.#core, stream, head);
    const { admission } = this.#core;
    if (admission !== undefined && !call.enter(admission)) return call;
    if (this.#beginInterceptors.length > 0) this.#beginInContext(call);
    if (call.isOpen) call.open();
    if (endStream) call.onNoInput();
    return call;
  };

  #beginInContext(call: ServerUnaryCall | ServerStreamCall): void {
    if (this.#core.sharesContext) this.#begin(call);
    else call.inContext(this.#begin, this, call);
  }

  #begin(call: ServerUnaryCall | ServerStreamCall): void {
    for (const interceptor of this.#beginInterceptors) {
      try {
        const observer = interceptor.begin?.(call);
        if (observer) call.observe(checkedObserver(observer));
      } catch (error) {
        call.failWith(error);
      }
      if (!call.isOpen) return;
    }
  }
}

/**
 * Validates the result of an interceptor's `begin`. A promise is rejected, because an async check
 * would not be awaited and would let every call through.
 */
function checkedObserver(observer: CallObserver): CallObserver {
  if (typeof observer?.onEnd === "function") return observer;
  if (observer instanceof Promise) markHandled(observer);
  throw new TypeError(
    "An interceptor's begin() must return an observer or undefined, not a promise",
  );
}

/**
 * Throws if a handler is not a function or matches no method, so that a typo is found at startup.
 * Class instances may have other members, so only plain objects are checked for extra names.
 */
function checkHandlers(
  service: ServiceDefinition,
  handlers: Readonly<Record<string, AnyHandler | undefined>>,
): void {
  for (const name of Object.keys(service.methods)) {
    if (handlers[name]) checkArgument(`The handler ${name}`, Kind.function, handlers[name]);
  }
  if (Object.getPrototypeOf(handlers) !== Object.prototype) return;
  const unknownName = Object.keys(handlers).find((name) => !Object.hasOwn(service.methods, name));
  if (unknownName === undefined) return;
  const known = Object.keys(service.methods).join(", ");
  const name = service.fullName;
  throw new Error(
    `Cannot register service ${name}: it has no method ${unknownName} (methods: ${known})`,
  );
}

/**
 * Wraps a user callback that is invoked from socket events. It runs in its own async context. If it
 * throws, the wrapper emits a process warning and returns `fallback`.
 */
function guarded<Argument, Result>(
  callback: ((argument: Argument) => Result) | undefined,
  fallback: Result,
) {
  if (callback === undefined) return undefined;
  return (argument: Argument): Result => {
    try {
      return inOwnContext(callback, undefined, argument);
    } catch (error) {
      emitAsWarning(error);
      return fallback;
    }
  };
}

/** The handlers may also be a class with static methods, which is a function. */
const handlersKind = Kind.either(Kind.object, Kind.function);

/** The default handler for non-gRPC requests. */
const refuseHttp: HttpHandler = (_request, reply) => {
  reply.send(415, { "content-type": "text/plain" }, "this is a gRPC server\n");
};

/** Rejects a request with the failure in `head`, without creating a call. */
function refuse(stream: Http2Stream, head: CallHead, core: ServerCore): StreamReceiver {
  const failure = head.failure as NonNullable<CallHead["failure"]>;
  const { httpStatus, code } = failure;
  const message = core.rewordFailure?.(failure, head.path) ?? failure.message;
  const before = [":status", String(httpStatus), "content-type", "application/grpc"];
  const more = code === Status.UNIMPLEMENTED ? ["grpc-accept-encoding", acceptEncoding] : [];
  const limitBytes = stream.session.peerHeaderListBytesMax;
  stream.sendHeaders(statusHeaders(before, code, message, more, limitBytes), true);
  return discard(stream);
}

/** Returns a receiver that discards the remaining input of a stream that has been answered. */
function discard(stream: Http2Stream): StreamReceiver {
  return {
    onData(_source, start, end) {
      stream.consume(end - start);
    },
    onTrailers() {},
    onReset() {},
    onWritable() {},
  };
}
