// The entry `portal-kv/micro`: what services and their callers are built with.

export { toJson } from "../base/given-json.ts";
export { createLogger, type Logger, type LogOptions } from "../base/log.ts";
export { Status, type StatusCode, StatusError } from "../base/status.ts";
export type { AuthOptions } from "./auth/account-auth.ts";
export { type AsAccountOptions, asAccount } from "./auth/as-account.ts";
export type {
  Account,
  AccountOptions,
  Auth,
  Credentials,
  NewAccount,
  Resource,
  Rule,
  Token,
} from "./auth/auth.ts";
export { authContract } from "./auth/auth-contract.ts";
export { MemoryAuth } from "./auth/memory-auth.ts";
export { PortalAuth, type PortalAuthOptions } from "./auth/portal-auth.ts";
export { requireAccount } from "./auth/require-account.ts";
export type { Broker, BrokerEvent, BrokerMessage, Subscription } from "./broker/broker.ts";
export { HttpBroker, type HttpBrokerOptions } from "./broker/http-broker.ts";
export { MemoryBroker } from "./broker/memory-broker.ts";
export { PortalBroker, type PortalBrokerOptions } from "./broker/portal-broker.ts";
export { type Call, currentCall, detached } from "./call/call.ts";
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
export type { Codec } from "./codec/codec.ts";
export { Codecs, standardCodecs } from "./codec/codecs.ts";
export { Config, type ConfigOptions } from "./config/config.ts";
export {
  type ConfigSource,
  fromEnvironment,
  fromFile,
  fromFlags,
  fromKeys,
} from "./config/sources.ts";
export {
  type Contract,
  defineService,
  type Endpoint,
  type EndpointSpec,
} from "./contract/contract.ts";
export { defineTopic, type Topic } from "./contract/topic.ts";
export { Debug, type DebugOptions } from "./debug/debug.ts";
export { type DebugSpan, type DebugStats, debugContract } from "./debug/debug-contract.ts";
export type {
  ConsumedEvent,
  ConsumeHandler,
  ConsumeOptions,
  EventStream,
  EventsDependencies,
  RunOptions,
} from "./events/event-stream.ts";
export { Events } from "./events/events.ts";
export { MemoryTopics, type MemoryTopicsOptions } from "./events/memory-topics.ts";
export { PortalTopics, type PortalTopicsOptions } from "./events/portal/portal-topics.ts";
export type { StartAt, StoredMessage, Topics } from "./events/topics.ts";
export { Gateway, type GatewayOptions } from "./gateway/gateway.ts";
export { createTestClient, LocalClient, type LocalClientOptions } from "./local/local-client.ts";
export { LocalServer, type LocalServerOptions } from "./local/local-server.ts";
export { LocalServices } from "./local/local-services.ts";
export { type BulkheadOptions, bulkhead } from "./middleware/bulkhead.ts";
export { type MetricsOptions, metrics } from "./middleware/metrics.ts";
export { type RateLimitOptions, rateLimit } from "./middleware/rate-limit.ts";
export { type TracingOptions, tracing } from "./middleware/tracing.ts";
export { CachedRegistry, type CachedRegistryOptions } from "./registry/cached-registry.ts";
export { MdnsRegistry, type MdnsRegistryOptions } from "./registry/mdns-registry.ts";
export { MemoryRegistry, MemoryServices } from "./registry/memory-registry.ts";
export { PortalRegistry, type PortalRegistryOptions } from "./registry/portal-registry.ts";
export type {
  Registry,
  RegistryEvent,
  ServiceNode,
  ServiceRecord,
} from "./registry/registry.ts";
export { type WaitOptions, waitForServices } from "./registry/wait-for-services.ts";
export { byEndpoint, byLabel, byVersion } from "./selector/filters.ts";
export { NodeSelector, type NodeSelectorOptions } from "./selector/node-selector.ts";
export type { Mark, SelectOptions, Selector } from "./selector/selector.ts";
export type { StrategyName } from "./selector/strategies.ts";
export type { Handler, Handlers } from "./server/handler-table.ts";
export { NetworkServer, type NetworkServerOptions } from "./server/network-server.ts";
export type { Server, ServerOptions } from "./server/server.ts";
export { Service, type ServiceOptions } from "./service/service.ts";
export type { StatusPagesOptions } from "./service/status-pages.ts";
export { FileStore, type FileStoreOptions } from "./store/file-store.ts";
export { MemoryStore, type MemoryStoreOptions } from "./store/memory-store.ts";
export { PortalStore, type PortalStoreOptions } from "./store/portal-store.ts";
export type { ListOptions, Store, StoreRecord, WriteOptions } from "./store/store.ts";
export { MemorySync } from "./sync/memory-sync.ts";
export { PortalSync, type PortalSyncOptions } from "./sync/portal-sync.ts";
export type { Sync, SyncLeadership, SyncLock, SyncOptions } from "./sync/sync.ts";
export { GrpcTransport } from "./transport/grpc-transport.ts";
export { HttpTransport } from "./transport/http-transport.ts";
export { MemoryTransport } from "./transport/memory-transport.ts";
export { TcpTransport } from "./transport/tcp-transport.ts";
export type { Headers, Transport } from "./transport/transport.ts";
