// The `portal-kv/micro` entry point: a toolkit for building services and their clients.

// Exports for applications.

export { toJson } from "../base/encoding/strict-json.ts";
export { createLogger, type Logger, type LogOptions } from "../base/log/logger.ts";
export { logTo, type PlainLogger } from "../base/log/text-log.ts";
export { Status, type StatusCode, StatusError } from "../base/status.ts";
export type { AuthOptions } from "./auth/account-auth.ts";
export { type AsAccountOptions, asAccount } from "./auth/as-account.ts";
export type {
  AccountOptions,
  Auth,
  Credentials,
  NewAccount,
  Resource,
  Rule,
  Token,
} from "./auth/auth.ts";
export { authContract } from "./auth/auth-schemas.ts";
export { MemoryAuth } from "./auth/memory-auth.ts";
export { PortalAuth, type PortalAuthOptions } from "./auth/portal-auth.ts";
export { requireAccount } from "./auth/require-account.ts";
export type {
  Broker,
  BrokerEvent,
  BrokerMessage,
  SubscribeOptions,
  Subscription,
} from "./broker/broker.ts";
export { HttpBroker, type HttpBrokerOptions } from "./broker/http-broker.ts";
export { MemoryBroker } from "./broker/memory-broker.ts";
export { PortalBroker, type PortalBrokerOptions } from "./broker/portal-broker.ts";
export type { EventHandler } from "./broker/topic-broker.ts";
export { type Account, type Call, currentCall, detached } from "./call/call.ts";
export { type Middleware, untilEnded } from "./call/middleware.ts";
export type { BreakerOptions } from "./client/circuit-breakers.ts";
export type {
  CallOptions,
  Client,
  ClientMethods,
  PublishOptions,
  StreamOptions,
} from "./client/client.ts";
export { createClient, type OwnClient } from "./client/create-client.ts";
export { NetworkClient, type NetworkClientOptions } from "./client/network-client.ts";
export { Config, type ConfigOptions } from "./config/config.ts";
export type { ConfigTree } from "./config/config-tree.ts";
export {
  type FileSourceOptions,
  fromEnvironment,
  fromFile,
  fromFlags,
  fromKeys,
  type KeySourceOptions,
} from "./config/sources.ts";
export {
  type Contract,
  defineService,
  defineTopic,
  type EndpointSpec,
  type Topic,
} from "./contract/contract.ts";
export { Debug, type DebugOptions } from "./debug/debug.ts";
export { type DebugSpan, type DebugStats, debugContract } from "./debug/debug-contract.ts";
export type {
  ConsumedEvent,
  ConsumeHandler,
  ConsumeOptions,
  EventStream,
  RunOptions,
} from "./events/event-stream.ts";
export { Events } from "./events/events.ts";
export { Gateway, type GatewayOptions } from "./gateway/gateway.ts";
export { createTestClient, LocalClient, type LocalClientOptions } from "./local/local-client.ts";
export { LocalServer, type LocalServerOptions } from "./local/local-server.ts";
export { LocalServices } from "./local/local-services.ts";
export { type BulkheadOptions, bulkhead } from "./middleware/bulkhead.ts";
export { type MetricsOptions, metrics } from "./middleware/metrics.ts";
export { type RateLimitOptions, rateLimit } from "./middleware/rate-limit.ts";
export { type TracingOptions, tracing } from "./middleware/tracing.ts";
export { MdnsRegistry, type MdnsRegistryOptions } from "./registry/mdns-registry.ts";
export { MemoryRegistry, MemoryServices } from "./registry/memory-registry.ts";
export { PortalRegistry, type PortalRegistryOptions } from "./registry/portal-registry.ts";
export type { Registry } from "./registry/registry.ts";
export { type WaitOptions, waitForServices } from "./registry/wait-for-services.ts";
export { byEndpoint, byLabel, byVersion, type Filter } from "./selector/filters.ts";
export type { StrategyName } from "./selector/strategies.ts";
export type { Handler, Handlers, ServerOptions } from "./server/handler-table.ts";
export type { SubscriberOptions } from "./server/server.ts";
export { Service, type ServiceOptions } from "./service/service.ts";
export type { StatusPagesOptions } from "./service/status-pages.ts";
export { FileStore, type FileStoreOptions } from "./store/file-store.ts";
export { MemoryStore, type MemoryStoreOptions } from "./store/memory-store.ts";
export { PortalStore, type PortalStoreOptions } from "./store/portal-store.ts";
export type { ListOptions, Store, StoreOptions, StoreRecord, WriteOptions } from "./store/store.ts";
export { MemorySync } from "./sync/memory-sync.ts";
export { PortalSync, type PortalSyncOptions } from "./sync/portal-sync.ts";
export type { Sync, SyncLeadership, SyncLock, SyncOptions } from "./sync/sync.ts";
export type { ConsumerOptions, Delivery, EventsDependencies } from "./topics/consumer.ts";
export { MemoryTopics, type MemoryTopicsOptions } from "./topics/memory-topics.ts";
export { PortalTopics, type PortalTopicsOptions } from "./topics/portal/portal-topics.ts";
export type { StartAt, StoredMessage } from "./topics/topics.ts";
export { GrpcTransport } from "./transport/grpc-transport.ts";
export { HttpTransport } from "./transport/http-transport.ts";
export { MemoryTransport } from "./transport/memory-transport.ts";
export { TcpTransport } from "./transport/tcp-transport.ts";
export type { DialOptions, Headers, ListenOptions, TransportTls } from "./transport/transport.ts";

// Exports for libraries that extend the toolkit.

export type { Disk, DiskFile, OpenMode } from "../io/disk/disk.ts";
export type {
  Connection as NetworkConnection,
  ConnectionHandler,
  Network,
  NetworkAddress,
  NetworkConnectOptions,
  NetworkListener,
  NetworkListenOptions,
} from "../io/net/network.ts";
export type { RejectedConnection, TlsRules } from "../io/net/tls-accept.ts";
export type { MessageInit, MessageOf } from "../rpc/grpc/types.ts";
export type { AccountAuth } from "./auth/account-auth.ts";
export type { TokenTimes } from "./auth/account-tokens.ts";
export type { PortalAuthDependencies } from "./auth/portal-auth.ts";
export type { HttpBrokerDependencies } from "./broker/http-broker.ts";
export type { MemoryBrokerDependencies } from "./broker/memory-broker.ts";
export type { TopicBroker } from "./broker/topic-broker.ts";
export type { CallArguments, ClientMethod } from "./client/client.ts";
export type { OutgoingOptions } from "./client/outgoing-calls.ts";
export type { Codec, ProtoType } from "./codec/codec.ts";
export { Codecs, standardCodecs } from "./codec/codecs.ts";
export type { ConfigLayer } from "./config/config-tree.ts";
export type { ConfigSource, SourceListener } from "./config/sources.ts";
export type {
  Endpoint,
  EndpointTypes,
  InputOf,
  KindOf,
  KindOfMethod,
  OutputOf,
  TypesByEndpoint,
  TypesOfDefinition,
  TypesOfSpecs,
} from "./contract/contract.ts";
export type { LogRequest } from "./debug/debug-contract.ts";
export {
  CachedRegistry,
  type CachedRegistryDependencies,
  type CachedRegistryOptions,
} from "./registry/cached-registry.ts";
export type { WatchOptions } from "./registry/event-hub.ts";
export type { MdnsRegistryDependencies } from "./registry/mdns-registry.ts";
export type { MdnsOptions } from "./registry/mdns-socket.ts";
export type { PortalRegistryDependencies } from "./registry/portal-registry.ts";
export type {
  EndpointRecord,
  RegisterOptions,
  RegistryEvent,
  ServiceNode,
  ServiceRecord,
} from "./registry/registry.ts";
export {
  NodeSelector,
  type NodeSelectorDependencies,
  type NodeSelectorOptions,
} from "./selector/node-selector.ts";
export type { Mark, SelectOptions, Selector } from "./selector/selector.ts";
export type { Candidate, Strategy, StrategyContext } from "./selector/strategies.ts";
export type { HandlerResult } from "./server/handler-table.ts";
export { NetworkServer, type NetworkServerOptions } from "./server/network-server.ts";
export type { RegistrationOptions } from "./server/registration.ts";
export type { Server } from "./server/server.ts";
export type { ServiceStep } from "./service/service.ts";
export type { FileStoreDependencies } from "./store/file-store.ts";
export type { PortalStoreDependencies } from "./store/portal-store.ts";
export type { PortalTopicsDependencies } from "./topics/portal/portal-topics.ts";
export type {
  PublishOptions as TopicPublishOptions,
  ReaderOptions,
  ReadPageOptions,
  TakenMessage,
  TopicMessage,
  TopicReader,
  Topics,
} from "./topics/topics.ts";
export type {
  CallContext,
  CallHandler,
  CallHead,
  CallOptions as TransportCallOptions,
  Connection,
  EndpointKind,
  Reply,
  Socket,
  Transport,
  TransportListener,
} from "./transport/transport.ts";
