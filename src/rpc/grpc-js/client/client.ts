// The base class of all generated clients. It holds a channel and interceptors, and starts the four
// kinds of calls.

import { ConnectivityState } from "../constants.ts";
import type {
  ClientMethodDefinition,
  Deadline,
  Deserialize,
  Serialize,
  Untyped,
} from "../definitions.ts";
import { isMetadata, Metadata } from "../metadata.ts";
import type { ChannelOptions } from "../options.ts";
import { type CallOptions, callChain, checkChoice, type InterceptorChoice } from "./call-chain.ts";
import { Channel, type ChannelInterface } from "./channel.ts";
import type { ChannelCredentials } from "./channel-credentials.ts";
import {
  CallbackListener,
  type ClientDuplexStream,
  type ClientReadableStream,
  type ClientUnaryCall,
  type ClientWritableStream,
  createClientCall,
  streamListener,
  type UnaryCallback,
} from "./surface-calls.ts";

/** The parts of a call that a `CallInvocationTransformer` may replace. */
export interface CallProperties<Request = Untyped, Response = Untyped> {
  /** The request message, unless the method streams its requests. */
  argument?: Request;
  /** The request headers to send. */
  metadata: Metadata;
  /** The emitter or stream that the application receives. */
  call: ClientUnaryCall;
  /** The channel that will carry the call. */
  channel: ChannelInterface;
  /** The path and the serializers of the called method. */
  methodDefinition: ClientMethodDefinition<Request, Response>;
  /** The deadline, credentials and interceptors of one call. */
  callOptions: CallOptions;
  /** Receives the result, unless the method streams its responses. */
  callback?: UnaryCallback<Response> | undefined;
}

/** A function that may replace any property of a call before the call starts. */
export type CallInvocationTransformer = (properties: CallProperties) => CallProperties;

/** The options of a client's channel, together with its interceptors. */
export interface ClientOptions extends ChannelOptions, InterceptorChoice {
  /** An existing channel to use. The address, credentials and channel options are then ignored. */
  channelOverride?: ChannelInterface;
  /** Creates the client's channel, unless `channelOverride` is set. */
  channelFactoryOverride?: (
    address: string,
    credentials: ChannelCredentials,
    options: ClientOptions,
  ) => ChannelInterface;
  /** Runs before each call, and may replace any of its properties. */
  callInvocationTransformer?: CallInvocationTransformer;
}

/** The optional metadata and options of a call with a response stream. */
type Settings =
  | []
  | [metadata: Metadata, options?: CallOptions | undefined]
  | [options: CallOptions | undefined];

/** The optional metadata and options of a call with a single response, and then its callback. */
type SettingsAndCallback<Response> =
  | [callback: UnaryCallback<Response>]
  | [metadataOrOptions: Metadata | CallOptions, callback: UnaryCallback<Response>]
  | [metadata: Metadata, options: CallOptions, callback: UnaryCallback<Response>];

interface ClientDependencies extends InterceptorChoice {
  readonly channel: ChannelInterface;
  readonly transform: CallInvocationTransformer | undefined;
}

/**
 * The key of a client's state. A string key could collide with a service method, and a #private
 * field would be unreachable through a Proxy around the client.
 */
const stateKey = Symbol("state");

/**
 * The base class of all generated clients.
 *
 * The overloads with `this: never` cannot be called. They make a client assignable to the types of
 * libraries that import the real grpc-js, whose `Metadata` class no other class can match.
 */
export class Client {
  private readonly [stateKey]: ClientDependencies;

  constructor(address: string, credentials: ChannelCredentials, options?: ClientOptions) {
    const {
      interceptors = [],
      interceptor_providers = [],
      callInvocationTransformer: transform,
      channelOverride,
      channelFactoryOverride,
      ...channelOptions
    } = options ?? {};
    checkChoice({ interceptors, interceptor_providers }, "options to the client constructor");
    const channel =
      channelOverride ??
      channelFactoryOverride?.(address, credentials, channelOptions) ??
      new Channel(address, credentials, channelOptions);
    this[stateKey] = { channel, transform, interceptors, interceptor_providers };
  }

  /** Closes the client's channel. In-flight calls may finish. */
  close(): void {
    this[stateKey].channel.close();
  }

  /** This overload cannot be called. It only matches the types of the real grpc-js. */
  getChannel(this: never, ...foreign: Untyped[]): Untyped;
  /** Returns the channel, which another client can share through `channelOverride`. */
  getChannel(): ChannelInterface;
  getChannel(): ChannelInterface {
    return this[stateKey].channel;
  }

  /**
   * Starts connecting, and calls back when the channel is ready or with an error at the deadline.
   */
  waitForReady(deadline: Deadline, callback: (error?: Error) => void): void {
    const { channel } = this[stateKey];
    const checkState = (deadlineError?: Error): void => {
      if (deadlineError) return callback(new Error("Failed to connect before the deadline"));
      const state = channel.getConnectivityState(true);
      if (state === ConnectivityState.READY) callback();
      else if (state === ConnectivityState.SHUTDOWN)
        callback(new Error("The channel has been closed"));
      else channel.watchConnectivityState(state, deadline, checkState);
    };
    setImmediate(checkState);
  }

  /** This overload cannot be called. It only matches the types of the real grpc-js. */
  makeUnaryRequest(this: never, ...foreign: Untyped[]): Untyped;
  /** Sends one request, and passes the response to the callback. */
  makeUnaryRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    request: Request,
    ...rest: SettingsAndCallback<Response>
  ): ClientUnaryCall;
  makeUnaryRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    request: Request,
    ...rest: SettingsAndCallback<Response>
  ): ClientUnaryCall {
    return startCall(
      this[stateKey],
      methodOf(path, false, serialize, false, deserialize),
      request,
      rest,
    );
  }

  /** This overload cannot be called. It only matches the types of the real grpc-js. */
  makeClientStreamRequest(this: never, ...foreign: Untyped[]): Untyped;
  /** Returns a stream for the requests, and passes the single response to the callback. */
  makeClientStreamRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    ...rest: SettingsAndCallback<Response>
  ): ClientWritableStream<Request>;
  makeClientStreamRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    ...rest: SettingsAndCallback<Response>
  ): ClientWritableStream<Request> {
    return startCall(
      this[stateKey],
      methodOf(path, true, serialize, false, deserialize),
      undefined,
      rest,
    );
  }

  /** This overload cannot be called. It only matches the types of the real grpc-js. */
  makeServerStreamRequest(this: never, ...foreign: Untyped[]): Untyped;
  /** Sends one request, and returns the stream of responses. */
  makeServerStreamRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    request: Request,
    ...rest: Settings
  ): ClientReadableStream<Response>;
  makeServerStreamRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    request: Request,
    ...rest: Settings
  ): ClientReadableStream<Response> {
    return startCall(
      this[stateKey],
      methodOf(path, false, serialize, true, deserialize),
      request,
      rest,
    );
  }

  /** This overload cannot be called. It only matches the types of the real grpc-js. */
  makeBidiStreamRequest(this: never, ...foreign: Untyped[]): Untyped;
  /** Returns a duplex stream that takes requests and yields responses. */
  makeBidiStreamRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    ...rest: Settings
  ): ClientDuplexStream<Request, Response>;
  makeBidiStreamRequest<Request, Response>(
    path: string,
    serialize: Serialize<Request>,
    deserialize: Deserialize<Response>,
    ...rest: Settings
  ): ClientDuplexStream<Request, Response> {
    return startCall(
      this[stateKey],
      methodOf(path, true, serialize, true, deserialize),
      undefined,
      rest,
    );
  }
}

/**
 * Closes a client. Like `getClientChannel` and `waitForClientReady`, it also works if a service
 * method shadows the client's own method.
 */
export function closeClient(client: Client): void {
  Client.prototype.close.call(client);
}

/** Returns a client's channel. */
export function getClientChannel(client: Client): ChannelInterface {
  return Client.prototype.getChannel.call(client);
}

/** Invokes the callback once the client is connected, or with an error at the deadline. */
export function waitForClientReady(
  client: Client,
  deadline: Deadline,
  callback: (error?: Error) => void,
): void {
  Client.prototype.waitForReady.call(client, deadline, callback);
}

function methodOf(
  path: string,
  requestStream: boolean,
  requestSerialize: Serialize<Untyped>,
  responseStream: boolean,
  responseDeserialize: Deserialize<Untyped>,
): ClientMethodDefinition {
  return { path, requestStream, responseStream, requestSerialize, responseDeserialize };
}

function startCall<Surface extends ClientUnaryCall>(
  client: ClientDependencies,
  method: ClientMethodDefinition,
  request: unknown,
  rest: readonly unknown[],
): Surface {
  const properties = propertiesOf(client.channel, method, request, rest);
  const {
    argument,
    metadata,
    call: surface,
    channel,
    methodDefinition,
    callOptions,
    callback,
  } = client.transform?.(properties) ?? properties;
  const call = callChain(channel, methodDefinition, callOptions, client);
  surface.call = call;
  const listener = method.responseStream
    ? streamListener(surface as ClientReadableStream<unknown>, method.path, call)
    : new CallbackListener(surface, method.path, callback);
  call.start(metadata, listener);
  if (!method.requestStream) {
    call.sendMessage(argument);
    call.halfClose();
  }
  return surface as Surface;
}

/**
 * Parses the arguments of a call. `rest` holds the optional metadata, the optional options and the
 * callback.
 */
function propertiesOf(
  channel: ChannelInterface,
  methodDefinition: ClientMethodDefinition,
  argument: unknown,
  rest: readonly unknown[],
): CallProperties {
  const [first] = rest;
  const hasMetadata = isMetadata(first);
  const optionsAt = hasMetadata || first === undefined || first === null ? 1 : 0;
  const hasOptions = typeof rest[optionsAt] !== "function";
  const callback = methodDefinition.responseStream
    ? undefined
    : rest[hasOptions ? optionsAt + 1 : optionsAt];
  if (!methodDefinition.responseStream && typeof callback !== "function") {
    throw new Error(
      "Incorrect arguments passed: a Metadata and options may come before the callback",
    );
  }
  return {
    argument,
    metadata: hasMetadata ? first : new Metadata(),
    call: createClientCall(methodDefinition),
    channel,
    methodDefinition,
    callOptions: (hasOptions && rest[optionsAt]) || {},
    callback: callback as CallProperties["callback"],
  };
}
