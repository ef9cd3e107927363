// The entry point "portal-kv/grpc". It exports gRPC servers and clients, .proto loading, and the
// standard health, reflection and channelz services. See docs/libraries/grpc.md.

// For applications

export { Status, type StatusCode, StatusError } from "../../base/status.ts";
export type { Listener } from "../http2/listener.ts";
export type { BalancerChoice, BuiltInBalancer } from "./balancer/choose-balancer.ts";
export { ChannelzService } from "./channelz/channelz-service.ts";
export {
  Channel,
  type ChannelOptions,
  type ChannelStatistics,
  type WaitOptions,
} from "./client/channel.ts";
export { createClient } from "./client/client.ts";
export type { SubchannelStatistics } from "./client/subchannels.ts";
export type {
  BidiStream,
  CallCredentials,
  CallOptions,
  CallReport,
  ChannelState,
  Client,
  ClientInterceptor,
  ClientStream,
  ServerStream,
  WriteOptions,
} from "./client-types.ts";
export type { ConnectionStatistics } from "./connection-statistics.ts";
export type { KeepaliveOptions, PingPolicy } from "./keepalive.ts";
export { Metadata, type MetadataInit, type MetadataLike, type MetadataValue } from "./metadata.ts";
export { type ReflectionOptions, ReflectionService } from "./reflection/reflection-service.ts";
export type { DnsResolverOptions } from "./resolver/dns-resolver.ts";
export { RpcError } from "./rpc-error.ts";
export {
  type LoadedMessage,
  type LoadedMethod,
  type LoadedProto,
  type LoadedService,
  type LoadProtoOptions,
  loadProto,
} from "./schema/load-proto.ts";
export { type AdaptedService, serviceOf } from "./schema/service-of.ts";
export type { ConnectionLimits } from "./server/connection-age.ts";
export { HealthService, type ServingStatus } from "./server/health.ts";
export {
  type CallInterceptor,
  type MessageHooks,
  type NextHandler,
  onCall,
} from "./server/on-call.ts";
export { type GrpcListenOptions, GrpcServer, type GrpcServerOptions } from "./server/server.ts";
export type { CallCounts, MethodStatistics, ServerStatistics } from "./server/server-statistics.ts";
export type { SlowCallOptions } from "./server/slow-calls.ts";
export type {
  CallContext,
  MethodHandler,
  ServerInterceptor,
  ServiceHandlers,
} from "./server-types.ts";
export type {
  ConfigDuration,
  LoadBalancingConfig,
  MethodConfig,
  ServiceConfig,
  StatusName,
} from "./service-config/service-config.ts";
export type { StateChange, StateHistoryStatistics } from "./subchannel/state-history.ts";
export type { BackoffOptions } from "./subchannel/subchannel.ts";
export type {
  Encoding,
  MessageInit,
  MessageOf,
  MethodInfo,
  MethodKind,
  Peer,
  ServiceDefinition,
} from "./types.ts";

// For libraries: custom balancers and resolvers, raw calls, HTTP/2, and types that the exports
// above refer to

export type { RejectedConnection, TlsRules } from "../../io/net/tls-accept.ts";
export type { FileInit } from "../../wire/file-descriptors.ts";
export type { HttpHandler, HttpRefusal, HttpReply, HttpRequest } from "../http2/http-handler.ts";
export type { Acceptor, ListenOptions } from "../http2/listener.ts";
export type {
  HeaderList,
  Http2Options,
  Http2Session,
  Http2Stream,
  PreparedHeaders,
  ServerHandler,
  SessionEvents,
  StreamReceiver,
} from "../http2/types.ts";
export type {
  Balancer,
  BalancerFactory,
  Balancers,
  BalancerWorld,
  PickedCall,
} from "./balancer/balancer.ts";
export { type Picker, SpreadBalancer } from "./balancer/spread-balancer.ts";
export type { ChannelDependencies } from "./client/channel.ts";
export type {
  AnyClientMethod,
  ClientCallHandle,
  ClientCallListener,
  ClientMethod,
  KnownClientMethod,
  StartCall,
} from "./client-types.ts";
export type {
  Resolution,
  ResolvedEndpoint,
  Resolver,
  ResolverFactory,
  ResolverListener,
  Resolvers,
  ResolverWorld,
} from "./resolver/resolver.ts";
export type {
  AdaptedMethod,
  GeneratedFile,
  GeneratedMethod,
  GeneratedService,
  GeneratedType,
  ProtobufFunctions,
} from "./schema/service-of.ts";
export type { ClientCalls, MethodStats } from "./server/method-table.ts";
export type { GrpcServerDependencies } from "./server/server.ts";
export type { ConnectionOptions } from "./server/server-connections.ts";
export type {
  AnyHandler,
  CallAccount,
  CallAdmission,
  CallObserver,
  KnownHandler,
  RawStreamCall,
  RawStreamHandler,
  RawStreamOpener,
  RawUnaryCall,
  RawUnaryHandler,
  ServerCall,
} from "./server-types.ts";
export type { ConnectorOptions } from "./subchannel/connector.ts";
export type { EndpointTraits, Subchannel } from "./subchannel/subchannel.ts";
export type { Endpoint, TargetUri } from "./target.ts";
export type { MessageType, MethodDefinition } from "./types.ts";
