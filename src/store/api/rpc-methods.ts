// The table of every RPC method that a member serves, with the rules that apply to each.
//
// The guards, the order of writes, the metrics, the audit log, the JSON gateway, the gRPC proxy and the native
// protocol all read this table and keep no list of their own. The type of its keys is derived from the generated
// service definitions, so a method that is added to a .proto file does not compile until it has a row here.
// CONTRIBUTING.md has the steps, and method-rules.ts explains the columns.

import type { ServiceDefinition } from "../../rpc/grpc/types.ts";
import type * as election from "../../wire/generated/election.ts";
import type * as health from "../../wire/generated/health.ts";
import type * as lock from "../../wire/generated/lock.ts";
import type * as rpc from "../../wire/generated/rpc.ts";
import type { MethodRules } from "./method-rules.ts";

type ServicesIn<Module> = Extract<Module[keyof Module], ServiceDefinition>;

type MethodsOf<Service> = Service extends ServiceDefinition
  ? {
      [Key in keyof Service["methods"]]: Service["methods"][Key] & {
        readonly path: `/${Service["fullName"]}/${Service["methods"][Key]["name"]}`;
      };
    }[keyof Service["methods"]]
  : never;

/** The union of the generated definitions of all methods, each with its path. */
export type RpcMethod = MethodsOf<
  | ServicesIn<typeof rpc>
  | ServicesIn<typeof lock>
  | ServicesIn<typeof election>
  | ServicesIn<typeof health>
>;

/** The path of a method, such as `/etcdserverpb.KV/Put`. */
export type RpcPath = RpcMethod["path"];

const healthMethod = {
  kind: "query",
  crossSite: "open",
  auth: "none",
  limits: "none",
  learner: "refuse",
  metrics: {},
  gateway: [],
  proxy: "none",
} as const;

const table = {
  "/etcdserverpb.KV/Range": {
    kind: "range",
    crossSite: "open",
    auth: "handler",
    limits: "range",
    // The handler refuses linearizable reads on a learner.
    learner: "serve",
    metrics: { requestType: "Range", histogram: "range" },
    gateway: ["/v3/kv/range"],
    proxy: "custom",
    native: "MsgRangeReq",
  },
  "/etcdserverpb.KV/RangeStream": {
    kind: "range",
    crossSite: "open",
    auth: "handler",
    limits: "range",
    learner: "refuse",
    metrics: {},
    gateway: [],
    proxy: "relayUnlessNamespaced",
  },
  "/etcdserverpb.KV/Put": {
    kind: "put",
    crossSite: "inspect",
    auth: "handler",
    limits: "put",
    learner: "refuse",
    metrics: { requestType: "Put" },
    gateway: ["/v3/kv/put"],
    proxy: "custom",
    isOrdered: true,
  },
  "/etcdserverpb.KV/DeleteRange": {
    kind: "delete",
    crossSite: "inspect",
    auth: "handler",
    limits: "deleteRange",
    learner: "refuse",
    metrics: { requestType: "DeleteRange" },
    gateway: ["/v3/kv/deleterange"],
    proxy: "custom",
    native: "MsgDeleteReq",
    isOrdered: true,
  },
  "/etcdserverpb.KV/Txn": {
    kind: "txn",
    crossSite: "inspect",
    auth: "handler",
    limits: "txn",
    learner: "refuse",
    metrics: { requestType: "Txn" },
    gateway: ["/v3/kv/txn"],
    proxy: "custom",
    native: "MsgTxnReq",
    isOrdered: true,
  },
  "/etcdserverpb.KV/Compact": {
    kind: "administration",
    crossSite: "open",
    auth: "root",
    limits: "none",
    learner: "refuse",
    metrics: { requestType: "Compaction" },
    gateway: ["/v3/kv/compaction"],
    outOfService: "refuse",
    proxy: "custom",
  },

  "/etcdserverpb.Watch/Watch": {
    kind: "watch",
    crossSite: "open",
    auth: "handler",
    limits: "none",
    learner: "refuse",
    metrics: {},
    gateway: ["/v3/watch"],
    proxy: "custom",
    outOfService: "interrupt",
  },

  "/etcdserverpb.Lease/LeaseGrant": {
    ...relayed("grant", "open", "user", "/v3/lease/grant"),
    metrics: { requestType: "LeaseGrant" },
    proxy: "relayWhenReady",
    native: "MsgLeaseGrantReq",
    isOrdered: true,
  },
  "/etcdserverpb.Lease/LeaseRevoke": {
    ...relayed("revoke", "inspect", "user", "/v3/lease/revoke", "/v3/kv/lease/revoke"),
    metrics: { requestType: "LeaseRevoke" },
    native: "MsgLeaseRevokeReq",
    isOrdered: true,
  },
  "/etcdserverpb.Lease/LeaseKeepAlive": {
    ...relayed("renew", "open", "handler", "/v3/lease/keepalive"),
    outOfService: "interruptIfCutOff",
  },
  "/etcdserverpb.Lease/LeaseTimeToLive": {
    kind: "query",
    crossSite: "open",
    auth: "user",
    limits: "none",
    learner: "refuse",
    metrics: {},
    gateway: ["/v3/lease/timetolive", "/v3/kv/lease/timetolive"],
    proxy: "custom",
    native: "MsgLeaseTimeToLiveReq",
    outOfService: "interruptIfCutOff",
  },
  "/etcdserverpb.Lease/LeaseLeases": {
    ...relayed("query", "open", "user", "/v3/lease/leases", "/v3/kv/lease/leases"),
    proxy: "relayRead",
    outOfService: "refuse",
  },

  "/etcdserverpb.Cluster/MemberAdd": {
    ...admin("handler", "/v3/cluster/member/add"),
    outOfService: "refuse",
  },
  "/etcdserverpb.Cluster/MemberRemove": {
    ...admin("root", "/v3/cluster/member/remove"),
    outOfService: "refuse",
  },
  "/etcdserverpb.Cluster/MemberUpdate": {
    ...admin("root", "/v3/cluster/member/update"),
    outOfService: "refuse",
  },
  "/etcdserverpb.Cluster/MemberList": {
    kind: "query",
    crossSite: "open",
    auth: "handler",
    limits: "none",
    learner: "refuse",
    metrics: {},
    gateway: ["/v3/cluster/member/list"],
    proxy: "custom",
  },
  "/etcdserverpb.Cluster/MemberPromote": {
    ...admin("root", "/v3/cluster/member/promote"),
    outOfService: "refuse",
  },

  "/etcdserverpb.Maintenance/Alarm": {
    ...relayed("alarm", "inspect", "alarm", "/v3/maintenance/alarm"),
    metrics: { requestType: "Alarm" },
  },
  "/etcdserverpb.Maintenance/Status": {
    ...relayed("query", "open", "user", "/v3/maintenance/status"),
    learner: "serve",
  },
  "/etcdserverpb.Maintenance/Defragment": admin("root", "/v3/maintenance/defragment"),
  "/etcdserverpb.Maintenance/Scrub": { ...admin("root"), learner: "serve" },
  "/etcdserverpb.Maintenance/Load": {
    ...relayed("query", "administration", "user"),
    learner: "serve",
  },
  "/etcdserverpb.Maintenance/Hash": {
    ...relayed("administration", "open", "root", "/v3/maintenance/hash"),
    metrics: { histogram: "hash" },
  },
  "/etcdserverpb.Maintenance/HashKV": {
    ...relayed("administration", "open", "root", "/v3/maintenance/hashkv"),
    metrics: { histogram: "hashKv" },
  },
  // Unlike a range over all keys, a snapshot contains the password hashes.
  "/etcdserverpb.Maintenance/Snapshot": {
    ...admin("root", "/v3/maintenance/snapshot"),
    learner: "serve",
  },
  "/etcdserverpb.Maintenance/MoveLeader": admin("root", "/v3/maintenance/transfer-leadership"),
  "/etcdserverpb.Maintenance/Downgrade": {
    ...admin("root", "/v3/maintenance/downgrade"),
    outOfService: "refuse",
  },

  "/etcdserverpb.Auth/AuthEnable": admin("handler", "/v3/auth/enable"),
  "/etcdserverpb.Auth/AuthDisable": admin("handler", "/v3/auth/disable"),
  "/etcdserverpb.Auth/AuthStatus": relayed("query", "open", "handler", "/v3/auth/status"),
  "/etcdserverpb.Auth/Authenticate": relayed("login", "open", "none", "/v3/auth/authenticate"),
  "/etcdserverpb.Auth/UserAdd": admin("handler", "/v3/auth/user/add"),
  "/etcdserverpb.Auth/UserGet": relayed("administration", "open", "handler", "/v3/auth/user/get"),
  "/etcdserverpb.Auth/UserList": relayed("administration", "open", "handler", "/v3/auth/user/list"),
  "/etcdserverpb.Auth/UserDelete": admin("handler", "/v3/auth/user/delete"),
  "/etcdserverpb.Auth/UserChangePassword": admin("handler", "/v3/auth/user/changepw"),
  "/etcdserverpb.Auth/UserGrantRole": admin("handler", "/v3/auth/user/grant"),
  "/etcdserverpb.Auth/UserRevokeRole": admin("handler", "/v3/auth/user/revoke"),
  "/etcdserverpb.Auth/RoleAdd": admin("handler", "/v3/auth/role/add"),
  "/etcdserverpb.Auth/RoleGet": relayed("administration", "open", "handler", "/v3/auth/role/get"),
  "/etcdserverpb.Auth/RoleList": relayed("administration", "open", "handler", "/v3/auth/role/list"),
  "/etcdserverpb.Auth/RoleDelete": admin("handler", "/v3/auth/role/delete"),
  "/etcdserverpb.Auth/RoleGrantPermission": admin("handler", "/v3/auth/role/grant"),
  "/etcdserverpb.Auth/RoleRevokePermission": admin("handler", "/v3/auth/role/revoke"),

  "/v3lockpb.Lock/Lock": relayed("composite", "inspect", "handler", "/v3/lock/lock"),
  "/v3lockpb.Lock/Unlock": relayed("composite", "inspect", "handler", "/v3/lock/unlock"),

  "/v3electionpb.Election/Campaign": relayed(
    "composite",
    "inspect",
    "handler",
    "/v3/election/campaign",
  ),
  "/v3electionpb.Election/Proclaim": relayed(
    "composite",
    "inspect",
    "handler",
    "/v3/election/proclaim",
  ),
  "/v3electionpb.Election/Leader": relayed("composite", "open", "handler", "/v3/election/leader"),
  "/v3electionpb.Election/Observe": relayed("composite", "open", "handler", "/v3/election/observe"),
  "/v3electionpb.Election/Resign": relayed(
    "composite",
    "inspect",
    "handler",
    "/v3/election/resign",
  ),

  "/grpc.health.v1.Health/Check": healthMethod,
  "/grpc.health.v1.Health/List": healthMethod,
  "/grpc.health.v1.Health/Watch": healthMethod,
} as const satisfies Record<RpcPath, MethodRules>;

/** The rules of the method at `Path`, with their literal types. */
export type RulesOf<Path extends RpcPath> = (typeof table)[Path];

/** The literal type lets the compiler check these names against `MessageType`, which this layer cannot import. */
type NativeType = Extract<RulesOf<RpcPath>, { readonly native: string }>["native"];

/** The rules of every method, by path. */
export const rpcMethods: ReadonlyMap<string, MethodRules & { readonly native?: NativeType }> =
  new Map(Object.entries(table));

/**
 * Returns the rules of a method that is being registered. Throws if the table has no row for it, so that no method can
 * be served without an auth rule.
 */
export function rulesOf(path: string): MethodRules {
  const rules = rpcMethods.get(path);
  if (rules === undefined)
    throw new Error(`Cannot register ${path}: rpc-methods.ts has no rules for it`);
  return rules;
}

/** Returns the row of a method that the proxy relays, learners refuse, and no limit or extra metric applies to. */
function relayed<CrossSite extends MethodRules["crossSite"]>(
  kind: MethodRules["kind"],
  crossSite: CrossSite,
  auth: MethodRules["auth"],
  ...gateway: string[]
) {
  const common = { limits: "none", learner: "refuse", metrics: {}, proxy: "relay" } as const;
  return { ...common, kind, crossSite, auth, gateway };
}

function admin(auth: MethodRules["auth"], ...gateway: string[]) {
  return relayed("administration", "administration", auth, ...gateway);
}
