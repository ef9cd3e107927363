// Everything that @grpc/grpc-js exports, under the same names. The names, the signatures and the
// texts that applications match follow that package. The implementation is a layer on top of
// ../grpc.

export {
  ListenerBuilder,
  RequesterBuilder,
  ResponderBuilder,
  ServerListenerBuilder,
  StatusBuilder,
} from "./builders.ts";
export {
  addAdminServicesToServer,
  getChannelzHandlers,
  getChannelzServiceDefinition,
} from "./channelz.ts";
export {
  type CallOptions,
  type Interceptor,
  InterceptorConfigurationError,
  type InterceptorOptions,
  type InterceptorProvider,
  type NextCall,
} from "./client/call-chain.ts";
export { CallCredentials, type OAuth2Client } from "./client/call-credentials.ts";
export { Channel, type ChannelInterface } from "./client/channel.ts";
export {
  ChannelCredentials,
  credentials,
  type VerifyOptions,
} from "./client/channel-credentials.ts";
export {
  type CallInvocationTransformer,
  type CallProperties,
  Client,
  type ClientOptions,
  closeClient,
  getClientChannel,
  waitForClientReady,
} from "./client/client.ts";
export {
  type GrpcObject,
  loadPackageDefinition,
  makeClientConstructor,
  makeClientConstructor as makeGenericClientConstructor,
  type ServiceClientConstructor,
} from "./client/client-classes.ts";
export {
  InterceptingCall,
  type InterceptingListener,
  type Listener,
  type Requester,
} from "./client/intercepting-call.ts";
export type {
  LoadBalancingConfig,
  MethodConfig,
  RetryPolicy,
  ServiceConfig,
} from "./client/service-config.ts";
export type {
  Call,
  ClientDuplexStream,
  ClientReadableStream,
  ClientUnaryCall,
  ClientWritableStream,
  UnaryCallback as requestCallback,
} from "./client/surface-calls.ts";
export {
  CompressionAlgorithms as compressionAlgorithms,
  ConnectivityState as connectivityState,
  LogVerbosity as logVerbosity,
  Propagate as propagate,
  Status as status,
} from "./constants.ts";
export type {
  Deadline,
  Deserialize as deserialize,
  MethodDefinition,
  ProtobufTypeDefinition,
  Serialize as serialize,
  ServerMethodDefinition,
  ServiceDefinition,
} from "./definitions.ts";
/** The part of grpc-js's experimental API that custom resolvers and credentials need. */
export * as experimental from "./experimental.ts";
export { setLogger, setLogVerbosity } from "./logging.ts";
export { Metadata, type MetadataOptions, type MetadataValue } from "./metadata.ts";
export type { ChannelOptions } from "./options.ts";
export type { ConnectionInjector } from "./server/connection-injector.ts";
export type {
  handleBidiStreamingCall,
  handleClientStreamingCall,
  handleServerStreamingCall,
  handleUnaryCall,
  sendUnaryData,
  UntypedHandleCall,
  UntypedServiceImplementation,
} from "./server/serve.ts";
export { Server, type ServerOptions } from "./server/server.ts";
export { type KeyCertPair, ServerCredentials } from "./server/server-credentials.ts";
export {
  type FullResponder,
  type FullServerListener,
  type Responder,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  type ServerListener,
} from "./server/server-intercepting-call.ts";
export { ServerMetricRecorder } from "./server/server-metric-recorder.ts";
export type {
  ServerDuplexStream,
  ServerReadableStream,
  ServerUnaryCall,
  ServerWritableStream,
} from "./server/surface-calls.ts";
export type { ServerErrorResponse, ServiceError, StatusObject } from "./statuses.ts";

/** @deprecated This function always throws, as in grpc-js. Use `loadPackageDefinition`. */
export function load(..._arguments: unknown[]): never {
  throw new Error(
    "Load .proto files with @grpc/proto-loader, and pass the result to loadPackageDefinition",
  );
}

export { load as loadObject };
