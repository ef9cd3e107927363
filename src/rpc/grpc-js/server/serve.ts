// Passes a call through the interceptors to its handler. The handler starts once its single request
// has arrived, or immediately if the method has a request stream.

import { type Readable, Stream } from "node:stream";
import { afterPromises } from "../after-promises.ts";
import { Status } from "../constants.ts";
import type { ServiceDefinition, Untyped } from "../definitions.ts";
import type { Metadata } from "../metadata.ts";
import { type ServerErrorResponse, type StatusObject, statusOfFailure } from "../statuses.ts";
import { StreamFeeder } from "../stream-feeder.ts";
import { failWithException, type MethodSettings } from "./served-call.ts";
import type {
  InterceptingServerListener,
  ServerInterceptingCallInterface,
  ServerInterceptor,
} from "./server-intercepting-call.ts";
import {
  createServerCall,
  type ServerDuplexStream,
  type ServerReadableStream,
  type ServerSurfaceCall,
  type ServerUnaryCall,
  type ServerWritableStream,
} from "./surface-calls.ts";

/** The callback with which a handler ends a call, passing an error or the single response. */
export type sendUnaryData<Response> = (
  error: ServerErrorResponse | Partial<StatusObject> | null,
  value?: Response | null,
  trailers?: Metadata,
  flags?: number,
) => void;

/** Handles a call with one request and one response. */
export type handleUnaryCall<Request, Response> = (
  call: ServerUnaryCall<Request, Response>,
  callback: sendUnaryData<Response>,
) => void;
/** Handles a call with a stream of requests and one response. */
export type handleClientStreamingCall<Request, Response> = (
  call: ServerReadableStream<Request, Response>,
  callback: sendUnaryData<Response>,
) => void;
/** Handles a call with one request and a stream of responses. */
export type handleServerStreamingCall<Request, Response> = (
  call: ServerWritableStream<Request, Response>,
) => void;
/** Handles a call with streams in both directions. */
export type handleBidiStreamingCall<Request, Response> = (
  call: ServerDuplexStream<Request, Response>,
) => void;

/** A handler for any of the four kinds of methods. */
export type HandleCall<Request, Response> =
  | handleUnaryCall<Request, Response>
  | handleClientStreamingCall<Request, Response>
  | handleServerStreamingCall<Request, Response>
  | handleBidiStreamingCall<Request, Response>;

/** A handler of any kind, with any message types. */
export type UntypedHandleCall = HandleCall<Untyped, Untyped>;

/** A service's handlers, keyed by method name. */
export interface UntypedServiceImplementation {
  [name: string]: UntypedHandleCall;
}

/** Handlers from a library whose declarations use the types of the real grpc-js. */
export type ForeignImplementation = Record<string, (call: Untyped, callback: Untyped) => void>;

/** The part of a server that is needed to add a service. */
export interface ServiceHost {
  /** Registers the handlers for the methods of a service. */
  addService(service: ServiceDefinition, handlers: UntypedServiceImplementation): void;
}

export interface ServedMethod extends MethodSettings {
  /** The handler. Tracing libraries replace this property by name. */
  func: (call: Untyped, callback?: Untyped) => unknown;
  /** The interceptors. The first one is closest to the network. */
  readonly interceptors: readonly ServerInterceptor[];
}

export function serve(served: ServerInterceptingCallInterface, method: ServedMethod): void {
  try {
    let call = served;
    for (const intercept of method.interceptors) call = intercept(method.definition, call);
    call.start(new HandlerRun(call, method));
  } catch (error) {
    failWithException(served, method.definition.path, error);
  }
}

class HandlerRun implements InterceptingServerListener {
  readonly #call: ServerInterceptingCallInterface;
  readonly #method: ServedMethod;
  #metadata: Metadata | undefined;
  #request: unknown;
  #surface: ServerSurfaceCall | undefined;
  #feeder: StreamFeeder | undefined;

  constructor(call: ServerInterceptingCallInterface, method: ServedMethod) {
    this.#call = call;
    this.#method = method;
  }

  onReceiveMetadata(metadata: Metadata): void {
    this.#metadata = metadata;
    if (this.#method.definition.requestStream) this.#startHandler();
    else this.#call.startRead();
  }

  onReceiveMessage(message: unknown): void {
    if (this.#feeder !== undefined) return this.#feeder.push(message);
    this.#request = message;
    this.#call.startRead();
  }

  onReceiveHalfClose(): void {
    if (this.#feeder !== undefined) afterPromises(() => this.#feeder?.push(null));
    else this.#startHandler();
  }

  onCancel(): void {
    const surface = this.#surface;
    if (surface === undefined) return;
    surface.cancelled = true;
    surface.emit("cancelled", "cancelled");
    if (surface instanceof Stream) (surface as Stream as Readable).destroy();
  }

  #startHandler(): void {
    const call = this.#call;
    const { definition, func: handler } = this.#method;
    const surface = createServerCall(definition, call, this.#metadata as Metadata, this.#request);
    this.#surface = surface;
    if (definition.requestStream)
      this.#feeder = new StreamFeeder(surface as ServerReadableStream<unknown, unknown>, call);
    this.#feeder?.requestLater();
    try {
      const result = definition.responseStream
        ? handler(surface)
        : handler(surface, callbackOf(call));
      if (result instanceof Promise)
        result.catch((error) => failWithException(call, definition.path, error));
    } catch (error) {
      failWithException(call, definition.path, error);
    }
  }
}

function callbackOf(call: ServerInterceptingCallInterface): sendUnaryData<unknown> {
  let isAnswered = false;
  return (error, response, trailers) => {
    if (isAnswered) return;
    isAnswered = true;
    if (error) call.sendStatus(statusOfFailure(error, trailers));
    else
      call.sendMessage(response, () =>
        call.sendStatus({ code: Status.OK, details: "OK", metadata: trailers ?? null }),
      );
  };
}
