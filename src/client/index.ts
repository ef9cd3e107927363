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
export type { RetryOptions } from "./caller.ts";
export { Client, type ClientOptions, DEFAULT_ENDPOINT } from "./client.ts";
export type { Cluster, Member, MemberAdded, MemberList } from "./cluster.ts";
export { type Comparison, compare, type Relation } from "./compare.ts";
export type { Credentials } from "./credentials.ts";
export type { DeleteOptions } from "./delete-options.ts";
export type { CampaignOptions, Election, Leadership } from "./election.ts";
export {
  ClosedError,
  CompactedError,
  type ErrorReason,
  hasReason,
  isCompacted,
  isDeadlineExceeded,
  isUnavailable,
  LeaseLostError,
  PortalError,
} from "./errors.ts";
export type { TlsOptions } from "./grpc-transport.ts";
export { KeptKeys, type KeptKeysDependencies, type KeptKeysOptions } from "./kept-keys.ts";
export { allKeys, type KeyRange, type KeySelector, prefix, range } from "./key-range.ts";
export { ClientKeySource, type Entry, type KeyChange } from "./key-source.ts";
export type { KeyValue } from "./key-value.ts";
export type { KeyspaceClient } from "./keyspace-client.ts";
export type { Kv, ScanOptions } from "./kv.ts";
export type { Lease, LeaseRenewal, LeaseTimeToLive } from "./lease.ts";
export type { GrantOptions, LeaseList, LeaseOptions, Leases } from "./leases.ts";
export { LiveView, type LiveViewDependencies, type LiveViewOptions } from "./live-view.ts";
export type { Lock } from "./lock.ts";
export type {
  Alarm,
  AlarmList,
  AlarmName,
  Hash,
  KvHash,
  Maintenance,
  MemberStatus,
  SnapshotOptions,
  SnapshotPart,
} from "./maintenance.ts";
export { channelResolvers, registerEndpoint, type ServiceEndpoint } from "./naming/index.ts";
export { type Operation, type OperationResults, op } from "./operation.ts";
export type { PutOptions } from "./put-request.ts";
export type { LockOptions } from "./queues.ts";
export type { RangeOptions, ReadOptions, SortOrder, SortTarget } from "./range-request.ts";
export type { DeleteResult, PutResult, RangeResult, ResponseHeader } from "./results.ts";
export type { Turn } from "./turn.ts";
export type { Txn, TxnResult } from "./txn.ts";
export type { WatchBatch, WatchEvent } from "./watch-event.ts";
export type { Watcher, WatchOptions } from "./watcher.ts";
