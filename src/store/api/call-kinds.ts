// Classifies every method for load reports and the audit log. A new method does not compile until it
// has a row here.

import type { RpcPath } from "./rpc-methods.ts";

/**
 * The audit log records a refused call of any kind. Otherwise:
 *
 * - `put`, `delete`, `grant`, `revoke`, `login` and `administration` are always recorded.
 * - `range` and `watch` are recorded if they touch an audited prefix, and `txn` also if it writes.
 * - `alarm` is recorded unless it only lists the alarms.
 * - `composite` works through inner calls, which are counted and recorded under its name.
 * - `renew` and `query` are not recorded.
 */
export type CallKind =
  | "range"
  | "put"
  | "delete"
  | "txn"
  | "watch"
  | "grant"
  | "revoke"
  | "renew"
  | "login"
  | "administration"
  | "alarm"
  | "composite"
  | "query";

export const callKinds: Readonly<Record<RpcPath, CallKind>> = {
  "/etcdserverpb.KV/Range": "range",
  "/etcdserverpb.KV/RangeStream": "range",
  "/etcdserverpb.KV/Put": "put",
  "/etcdserverpb.KV/DeleteRange": "delete",
  "/etcdserverpb.KV/Txn": "txn",
  "/etcdserverpb.KV/Compact": "administration",
  "/etcdserverpb.Watch/Watch": "watch",
  "/etcdserverpb.Lease/LeaseGrant": "grant",
  "/etcdserverpb.Lease/LeaseRevoke": "revoke",
  "/etcdserverpb.Lease/LeaseKeepAlive": "renew",
  "/etcdserverpb.Lease/LeaseTimeToLive": "query",
  "/etcdserverpb.Lease/LeaseLeases": "query",
  "/etcdserverpb.Cluster/MemberAdd": "administration",
  "/etcdserverpb.Cluster/MemberRemove": "administration",
  "/etcdserverpb.Cluster/MemberUpdate": "administration",
  "/etcdserverpb.Cluster/MemberList": "query",
  "/etcdserverpb.Cluster/MemberPromote": "administration",
  "/etcdserverpb.Maintenance/Alarm": "alarm",
  "/etcdserverpb.Maintenance/Status": "query",
  "/etcdserverpb.Maintenance/Defragment": "administration",
  "/etcdserverpb.Maintenance/Scrub": "administration",
  "/etcdserverpb.Maintenance/Load": "query",
  "/etcdserverpb.Maintenance/Hash": "administration",
  "/etcdserverpb.Maintenance/HashKV": "administration",
  "/etcdserverpb.Maintenance/Snapshot": "administration",
  "/etcdserverpb.Maintenance/MoveLeader": "administration",
  "/etcdserverpb.Maintenance/Downgrade": "administration",
  "/etcdserverpb.Auth/AuthEnable": "administration",
  "/etcdserverpb.Auth/AuthDisable": "administration",
  "/etcdserverpb.Auth/AuthStatus": "query",
  "/etcdserverpb.Auth/Authenticate": "login",
  "/etcdserverpb.Auth/UserAdd": "administration",
  "/etcdserverpb.Auth/UserGet": "administration",
  "/etcdserverpb.Auth/UserList": "administration",
  "/etcdserverpb.Auth/UserDelete": "administration",
  "/etcdserverpb.Auth/UserChangePassword": "administration",
  "/etcdserverpb.Auth/UserGrantRole": "administration",
  "/etcdserverpb.Auth/UserRevokeRole": "administration",
  "/etcdserverpb.Auth/RoleAdd": "administration",
  "/etcdserverpb.Auth/RoleGet": "administration",
  "/etcdserverpb.Auth/RoleList": "administration",
  "/etcdserverpb.Auth/RoleDelete": "administration",
  "/etcdserverpb.Auth/RoleGrantPermission": "administration",
  "/etcdserverpb.Auth/RoleRevokePermission": "administration",
  "/v3lockpb.Lock/Lock": "composite",
  "/v3lockpb.Lock/Unlock": "composite",
  "/v3electionpb.Election/Campaign": "composite",
  "/v3electionpb.Election/Proclaim": "composite",
  "/v3electionpb.Election/Leader": "composite",
  "/v3electionpb.Election/Observe": "composite",
  "/v3electionpb.Election/Resign": "composite",
  "/grpc.health.v1.Health/Check": "query",
  "/grpc.health.v1.Health/List": "query",
  "/grpc.health.v1.Health/Watch": "query",
};
