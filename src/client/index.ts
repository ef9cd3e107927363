// The client's public exports.

export type {
  Auth,
  AuthStatus,
  NewUser,
  Permission,
  PermissionType,
  RoleList,
  RolePermissions,
  UserList,
  UserRoles,
} from "./auth.ts";
export type { Bytes } from "./bytes.ts";
export type { CallOptions } from "./call-options.ts";
export { Client, type ClientOptions, DEFAULT_ENDPOINT } from "./client.ts";
export type { Cluster, Member, MemberAdded, MemberList } from "./cluster.ts";
export type { RetryOptions } from "./connection/caller.ts";
export type { Credentials } from "./connection/credentials.ts";
export type { TlsOptions } from "./connection/grpc-transport.ts";
export {
  ClosedError,
  CompactedError,
  type ErrorReason,
  hasReason,
  InvalidValueError,
  isCompacted,
  isDeadlineExceeded,
  isUnavailable,
  LeaseLostError,
  OutcomeUnknownError,
  PortalError,
  RolledBackError,
} from "./errors.ts";
export type { KeyspaceClient } from "./keyspace-client.ts";
export { type Comparison, compare, type Relation } from "./kv/compare.ts";
export { allKeys, type KeyRange, type KeySelector, prefix, range } from "./kv/key-range.ts";
export type { KeyValue } from "./kv/key-value.ts";
export type { Kv, ScanOptions } from "./kv/kv.ts";
export { type Operation, type OperationResults, op } from "./kv/operation.ts";
export type { RangeOptions, ReadOptions, SortOrder, SortTarget } from "./kv/range-request.ts";
export type { DeleteResult, PutResult, RangeResult, ResponseHeader } from "./kv/results.ts";
export type { Txn, TxnResult } from "./kv/txn.ts";
export {
  type Change,
  deleteKey,
  type MultiUpdater,
  type UpdateOptions,
  type UpdateResult,
  type Updater,
} from "./kv/update.ts";
export type { DeleteOptions, PutOptions } from "./kv/write-requests.ts";
export { KeptKeys, type KeptKeysDependencies, type KeptKeysOptions } from "./lease/kept-keys.ts";
export type { Lease, LeaseRenewal, LeaseTimeToLive } from "./lease/lease.ts";
export type { GrantOptions, LeaseList, LeaseOptions, Leases } from "./lease/leases.ts";
export type {
  Alarm,
  AlarmList,
  AlarmName,
  CallerLoad,
  Hash,
  KvHash,
  LoadOptions,
  Maintenance,
  MemberLoad,
  MemberStatus,
  PrefixLoad,
  ScrubResult,
  SnapshotOptions,
  SnapshotPart,
} from "./maintenance.ts";
export { registerEndpoint, type ServiceEndpoint } from "./naming/endpoint-record.ts";
export { channelResolvers } from "./naming/service-resolver.ts";
export type { CampaignOptions, Election, Leadership } from "./recipes/election.ts";
export type { Lock } from "./recipes/lock.ts";
export type { LockOptions } from "./recipes/queues.ts";
export type { Turn } from "./recipes/turn.ts";
export type {
  TypedEntry,
  TypedEvent,
  TypedKeys,
  TypedOptions,
  TypedPutOptions,
  TypedWatcher,
  TypedWriteOptions,
} from "./typed/typed-keys.ts";
export { ClientKeySource, type Entry, type KeyChange } from "./watch/key-source.ts";
export type { LiveMap, LiveOptions } from "./watch/live-map.ts";
export { LiveView, type LiveViewDependencies, type LiveViewOptions } from "./watch/live-view.ts";
export type { WatchBatch, WatchEvent } from "./watch/watch-event.ts";
export type { Watcher, WatchOptions } from "./watch/watcher.ts";
