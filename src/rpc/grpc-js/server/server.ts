// The `Server` of grpc-js. Services can be added and removed at any time, and serving starts as
// soon as a port is bound.

import { GrpcServer } from "../../grpc/server/server.ts";
import { type ChannelzRef, channelzIdOf, channelzRegistry } from "../channelz.ts";
import { Status } from "../constants.ts";
import type {
  Deserialize,
  MethodDefinition,
  Serialize,
  ServiceDefinition,
  Untyped,
} from "../definitions.ts";
import { serverFailureDetails } from "../failure-texts.ts";
import { type ChannelOptions, http2Settings, numberOf, serverSettings } from "../options.ts";
import { BoundPorts } from "./bound-ports.ts";
import type { ConnectionInjector } from "./connection-injector.ts";
import { Entrances } from "./entrances.ts";
import {
  type ForeignImplementation,
  type HandleCall,
  type ServedMethod,
  serve,
  type UntypedServiceImplementation,
} from "./serve.ts";
import { ServedStreamCall, ServedUnaryCall } from "./served-call.ts";
import { ServerCredentials } from "./server-credentials.ts";
import type { ServerInterceptor } from "./server-intercepting-call.ts";

/** The connection settings and interceptors of a `Server`. */
export interface ServerOptions extends ChannelOptions {
  /** Interceptors that wrap every call. The first one is closest to the network. */
  interceptors?: ServerInterceptor[];
}

/** A gRPC server that starts serving as soon as a port is bound. */
export class Server {
  readonly #options: ServerOptions;
  readonly #transport: GrpcServer;
  readonly #entrances: Entrances;
  readonly #ports: BoundPorts;
  /**
   * The registered methods by path. This is not a #private field because tracing libraries access
   * it.
   */
  private readonly handlers = new Map<string, ServedMethod>();
  #isStarted = false;
  #isShutDown = false;

  constructor(options?: ServerOptions) {
    this.#options = options ?? {};
    this.#transport = new GrpcServer(serverSettings(this.#options), {
      rewordFailure: serverFailureDetails,
      acceptsAnyCodec: true,
    });
    this.#entrances = new Entrances(this.#transport, http2Settings(this.#options));
    this.#ports = new BoundPorts(this.#entrances);
    if (numberOf(this.#options, "grpc.enable_channelz") !== 0)
      channelzRegistry.servers.add(this.#transport);
  }

  /**
   * Adds a service. Methods without a handler return UNIMPLEMENTED. Throws if a method is already
   * registered.
   */
  addService(
    service: ServiceDefinition,
    handlers: UntypedServiceImplementation | ForeignImplementation,
  ): void {
    if (!isObject(service) || !isObject(handlers))
      throw new Error("addService() requires two objects as arguments");
    const methods = Object.entries(service);
    if (methods.length === 0) throw new Error("Cannot add an empty service to a server");
    for (const [name, method] of methods) {
      const { path, originalName = name, responseSerialize, requestDeserialize } = method;
      const handler =
        (handlers[name] ?? handlers[originalName])?.bind(handlers) ?? unimplemented(name);
      // Go through the public method, because tracing libraries wrap it.
      if (
        this.register(path, handler, responseSerialize, requestDeserialize, typeOf(method)) ===
        false
      ) {
        throw new Error(`Method handler for ${path} already provided.`);
      }
    }
  }

  /** Unregisters all methods of a service, so that new calls get UNIMPLEMENTED. */
  removeService(service: ServiceDefinition): void {
    if (!isObject(service)) throw new Error("removeService() requires object as argument");
    for (const { path } of Object.values(service)) this.unregister(path);
  }

  /**
   * Registers one method. `type` is "unary", "clientStream", "serverStream" or "bidi". Returns
   * false if the path is already registered.
   */
  register<Request, Response>(
    path: string,
    handler: HandleCall<Request, Response>,
    responseSerialize: Serialize<Response>,
    requestDeserialize: Deserialize<Request>,
    type: string,
  ): boolean {
    if (this.handlers.has(path)) return false;
    const requestStream = type === "clientStream" || type === "bidi";
    const responseStream = type === "serverStream" || type === "bidi";
    const definition = {
      path,
      requestStream,
      responseStream,
      requestDeserialize,
      responseSerialize,
    };
    const method = {
      definition,
      func: handler,
      interceptors: this.#options.interceptors ?? [],
      reportsLoad: Boolean(numberOf(this.#options, "grpc.server_call_metric_recording")),
    };
    addMethod(this.#transport, method);
    this.handlers.set(path, method);
    return true;
  }

  /** Removes one method. Returns false if the path was not registered. */
  unregister(path: string): boolean {
    this.#transport.removeMethod(path);
    return this.handlers.delete(path);
  }

  /**
   * Starts listening on `address`, which is `host:port` or `unix:path`. Port 0 picks a free port,
   * and the callback receives the bound port.
   */
  bindAsync(
    address: string,
    credentials: ServerCredentials,
    callback: (error: Error | null, port: number) => void,
  ): void {
    if (this.#isShutDown) throw new Error("bindAsync called after shutdown");
    if (typeof address !== "string") throw new TypeError("port must be a string");
    checkCredentials(credentials);
    if (typeof callback !== "function") throw new TypeError("callback must be a function");
    // Call back outside the promise, so that a throwing callback causes an ordinary uncaught
    // exception.
    this.#ports.bind(address, credentials).then(
      (port) => process.nextTick(callback, null, port),
      (error) => process.nextTick(callback, error, 0),
    );
  }

  /**
   * Returns an object through which this server serves connections that were accepted elsewhere.
   */
  createConnectionInjector(credentials: ServerCredentials): ConnectionInjector {
    checkCredentials(credentials);
    return this.#entrances.createInjector(credentials);
  }

  /** Stops listening on an address. In-flight calls are allowed to finish. */
  unbind(address: string): void {
    this.#ports.unbind(address);
  }

  /**
   * Gracefully closes the current connections on an address, but keeps listening. Their calls have
   * `graceTimeMs` to finish.
   */
  drain(address: string, graceTimeMs: number): void {
    this.#ports.drain(address, graceTimeMs);
  }

  /** @deprecated The server starts serving as soon as `bindAsync` completes. */
  start(): void {
    if (!this.#ports.isListening) throw new Error("server must be bound in order to start");
    if (this.#isStarted) throw new Error("server is already started");
    this.#isStarted = true;
  }

  /**
   * Shuts down gracefully. Calls back when the in-flight calls have finished or `forceShutdown` has
   * ended them.
   */
  tryShutdown(callback: (error?: Error) => void): void {
    void this.#shutDown(true).then(() => callback && process.nextTick(callback));
  }

  /** Stops listening and closes all connections immediately, which cancels the in-flight calls. */
  forceShutdown(): void {
    void this.#shutDown(false);
  }

  /** Returns the id under which the channelz service reports this server. */
  getChannelzRef(): ChannelzRef<"server"> {
    return { kind: "server", id: channelzIdOf(this.#transport), name: "server" };
  }

  /** @deprecated This method always throws, as in grpc-js. Use `bindAsync`. */
  bind(_address: string, _credentials: ServerCredentials): never {
    throw new Error("Not implemented. Use bindAsync() instead");
  }

  /** @deprecated This method always throws, as in grpc-js. Use `addService`. */
  addProtoService(): never {
    throw new Error("Not implemented. Use addService() instead");
  }

  /** @deprecated This method always throws, as in grpc-js. Use `bindAsync`. */
  addHttp2Port(): never {
    throw new Error("Not yet implemented");
  }

  #shutDown(isGraceful: boolean): Promise<void> {
    this.#isShutDown = true;
    this.#ports.forgetAll();
    channelzRegistry.servers.delete(this.#transport);
    return this.#entrances.shutDown(isGraceful);
  }
}

function checkCredentials(credentials: ServerCredentials): void {
  if (!(credentials instanceof ServerCredentials))
    throw new TypeError("creds must be a ServerCredentials object");
  if (credentials._getInterceptors().length > 0)
    throw new TypeError(
      "Cannot use credentials that have interceptors: pass the interceptors to new Server()",
    );
}

function addMethod(transport: GrpcServer, method: ServedMethod): void {
  const { path, requestStream, responseStream } = method.definition;
  if (!requestStream && !responseStream) {
    transport.addRawUnary(path, (raw, source, start, end) =>
      serve(new ServedUnaryCall(raw, method, source.subarray(start, end)), method),
    );
    return;
  }
  const kind = requestStream ? (responseStream ? "bidi" : "client-stream") : "server-stream";
  transport.addRawStream(
    path,
    (raw) => {
      const call = new ServedStreamCall(raw, method);
      serve(call, method);
      return call;
    },
    kind,
  );
}

function typeOf({ requestStream, responseStream }: MethodDefinition): string {
  if (requestStream) return responseStream ? "bidi" : "clientStream";
  return responseStream ? "serverStream" : "unary";
}

function unimplemented(name: string): ServedMethod["func"] {
  const error = {
    code: Status.UNIMPLEMENTED,
    details: `The server does not implement the method ${name}`,
  };
  return (call, callback) => (callback ? callback(error) : call.emit("error", error));
}

function isObject(value: Untyped): boolean {
  return typeof value === "object" && value !== null;
}
