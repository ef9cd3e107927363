// The table of every RPC method that a member serves, with the rules that apply to each.
//
// The auth guard, the limits guard, the learner check, the latency metrics, the JSON gateway, the gRPC proxy and the
// native protocol all read this table and keep no list of their own. The type of its keys is derived from the generated
// service definitions, so a method that is added to a .proto file does not compile until it has a row here.
// CONTRIBUTING.md has the steps.
//
// Consumers look up a row once, when they register the method. Only a learner does a lookup for each call.

import type { ServiceDefinition } from "../../rpc/grpc/types.ts";
import type * as election from "../../wire/generated/election.ts";
import type * as health from "../../wire/generated/health.ts";
import type * as lock from "../../wire/generated/lock.ts";
import type * as rpc from "../../wire/generated/rpc.ts";

export interface MethodRules {
  /**
   * The check that `AuthGuard` makes before the handler runs, while authentication is enabled.
   *
   * - `none`: no check, because the method is open to anonymous clients.
   * - `handler`: no check, because the handler or the apply step authorizes the request (for example by its keys).
   * - `user`: the caller needs a valid token or client certificate.
   * - `root`: the caller needs the root role.
   * - `alarm`: `user` for listing alarms, and `root` for changing them.
   */
  readonly auth: "none" | "handler" | "user" | "root" | "alarm";
  /** The request type from which `LimitsGuard` reads keys for the rates and quotas of `--limits-file`. */
  readonly limits: "none" | "range" | "put" | "deleteRange" | "txn";
  /** Whether a learner serves the method. */
  readonly learner: "serve" | "refuse";
  /** Latency metrics in addition to the `grpc_server_*` metrics, which cover every method. */
  readonly metrics: {
    /** The method's `type` label in `etcd_server_request_duration_seconds`. */
    readonly requestType?: string;
    /** The histogram that etcd dedicates to this method. */
    readonly histogram?: "range" | "hash" | "hashKv";
  };
  /** The method's routes in the JSON gateway. They are part of etcd's API, which gives some methods two routes. */
  readonly gateway: readonly string[];
  /**
   * How the gRPC proxy handles the method.
   *
   * - `relay`: forwards the bytes unchanged.
   * - `relayRead`: also retries the call when its outcome is unknown, which is safe only for reads.
   * - `relayWhenReady`: also waits for a connection to a member instead of failing fast.
   * - `relayUnlessNamespaced`: relays, but is unimplemented under `--namespace`, as in etcd's proxy.
   * - `custom`: calls a handler that the proxy must supply (see `CustomProxyHandlers`).
   * - `none`: the method is unimplemented in the proxy.
   */
  readonly proxy:
    | "relay"
    | "relayRead"
    | "relayWhenReady"
    | "relayUnlessNamespaced"
    | "custom"
    | "none";
  /** The name of the native protocol's `MessageType` whose payload is this method's request, if there is one. */
  readonly native?: string;
}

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
  auth: "none",
  limits: "none",
  learner: "refuse",
  metrics: {},
  gateway: [],
  proxy: "none",
} as const;

const table = {
  "/etcdserverpb.KV/Range": {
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
    auth: "handler",
    limits: "range",
    learner: "refuse",
    metrics: {},
    gateway: [],
    proxy: "relayUnlessNamespaced",
  },
  "/etcdserverpb.KV/Put": {
    auth: "handler",
    limits: "put",
    learner: "refuse",
    metrics: { requestType: "Put" },
    gateway: ["/v3/kv/put"],
    proxy: "custom",
  },
  "/etcdserverpb.KV/DeleteRange": {
    auth: "handler",
    limits: "deleteRange",
    learner: "refuse",
    metrics: { requestType: "DeleteRange" },
    gateway: ["/v3/kv/deleterange"],
    proxy: "custom",
    native: "MsgDeleteReq",
  },
  "/etcdserverpb.KV/Txn": {
    auth: "handler",
    limits: "txn",
    learner: "refuse",
    metrics: { requestType: "Txn" },
    gateway: ["/v3/kv/txn"],
    proxy: "custom",
    native: "MsgTxnReq",
  },
  "/etcdserverpb.KV/Compact": {
    auth: "root",
    limits: "none",
    learner: "refuse",
    metrics: { requestType: "Compaction" },
    gateway: ["/v3/kv/compaction"],
    proxy: "custom",
  },

  "/etcdserverpb.Watch/Watch": {
    auth: "handler",
    limits: "none",
    learner: "refuse",
    metrics: {},
    gateway: ["/v3/watch"],
    proxy: "custom",
  },

  "/etcdserverpb.Lease/LeaseGrant": {
    ...relayed("user", "/v3/lease/grant"),
    metrics: { requestType: "LeaseGrant" },
    proxy: "relayWhenReady",
    native: "MsgLeaseGrantReq",
  },
  "/etcdserverpb.Lease/LeaseRevoke": {
    ...relayed("user", "/v3/lease/revoke", "/v3/kv/lease/revoke"),
    metrics: { requestType: "LeaseRevoke" },
    native: "MsgLeaseRevokeReq",
  },
  "/etcdserverpb.Lease/LeaseKeepAlive": relayed("handler", "/v3/lease/keepalive"),
  "/etcdserverpb.Lease/LeaseTimeToLive": {
    auth: "user",
    limits: "none",
    learner: "refuse",
    metrics: {},
    gateway: ["/v3/lease/timetolive", "/v3/kv/lease/timetolive"],
    proxy: "custom",
    native: "MsgLeaseTimeToLiveReq",
  },
  "/etcdserverpb.Lease/LeaseLeases": {
    ...relayed("user", "/v3/lease/leases", "/v3/kv/lease/leases"),
    proxy: "relayRead",
  },

  "/etcdserverpb.Cluster/MemberAdd": relayed("handler", "/v3/cluster/member/add"),
  "/etcdserverpb.Cluster/MemberRemove": relayed("root", "/v3/cluster/member/remove"),
  "/etcdserverpb.Cluster/MemberUpdate": relayed("root", "/v3/cluster/member/update"),
  "/etcdserverpb.Cluster/MemberList": {
    auth: "handler",
    limits: "none",
    learner: "refuse",
    metrics: {},
    gateway: ["/v3/cluster/member/list"],
    proxy: "custom",
  },
  "/etcdserverpb.Cluster/MemberPromote": relayed("root", "/v3/cluster/member/promote"),

  "/etcdserverpb.Maintenance/Alarm": {
    ...relayed("alarm", "/v3/maintenance/alarm"),
    metrics: { requestType: "Alarm" },
  },
  "/etcdserverpb.Maintenance/Status": {
    ...relayed("user", "/v3/maintenance/status"),
    learner: "serve",
  },
  "/etcdserverpb.Maintenance/Defragment": relayed("root", "/v3/maintenance/defragment"),
  "/etcdserverpb.Maintenance/Scrub": { ...relayed("root"), learner: "serve" },
  "/etcdserverpb.Maintenance/Load": { ...relayed("user"), learner: "serve" },
  "/etcdserverpb.Maintenance/Hash": {
    ...relayed("root", "/v3/maintenance/hash"),
    metrics: { histogram: "hash" },
  },
  "/etcdserverpb.Maintenance/HashKV": {
    ...relayed("root", "/v3/maintenance/hashkv"),
    metrics: { histogram: "hashKv" },
  },
  "/etcdserverpb.Maintenance/Snapshot": {
    ...relayed("root", "/v3/maintenance/snapshot"),
    learner: "serve",
  },
  "/etcdserverpb.Maintenance/MoveLeader": relayed("root", "/v3/maintenance/transfer-leadership"),
  "/etcdserverpb.Maintenance/Downgrade": relayed("root", "/v3/maintenance/downgrade"),

  "/etcdserverpb.Auth/AuthEnable": relayed("handler", "/v3/auth/enable"),
  "/etcdserverpb.Auth/AuthDisable": relayed("handler", "/v3/auth/disable"),
  "/etcdserverpb.Auth/AuthStatus": relayed("handler", "/v3/auth/status"),
  "/etcdserverpb.Auth/Authenticate": relayed("none", "/v3/auth/authenticate"),
  "/etcdserverpb.Auth/UserAdd": relayed("handler", "/v3/auth/user/add"),
  "/etcdserverpb.Auth/UserGet": relayed("handler", "/v3/auth/user/get"),
  "/etcdserverpb.Auth/UserList": relayed("handler", "/v3/auth/user/list"),
  "/etcdserverpb.Auth/UserDelete": relayed("handler", "/v3/auth/user/delete"),
  "/etcdserverpb.Auth/UserChangePassword": relayed("handler", "/v3/auth/user/changepw"),
  "/etcdserverpb.Auth/UserGrantRole": relayed("handler", "/v3/auth/user/grant"),
  "/etcdserverpb.Auth/UserRevokeRole": relayed("handler", "/v3/auth/user/revoke"),
  "/etcdserverpb.Auth/RoleAdd": relayed("handler", "/v3/auth/role/add"),
  "/etcdserverpb.Auth/RoleGet": relayed("handler", "/v3/auth/role/get"),
  "/etcdserverpb.Auth/RoleList": relayed("handler", "/v3/auth/role/list"),
  "/etcdserverpb.Auth/RoleDelete": relayed("handler", "/v3/auth/role/delete"),
  "/etcdserverpb.Auth/RoleGrantPermission": relayed("handler", "/v3/auth/role/grant"),
  "/etcdserverpb.Auth/RoleRevokePermission": relayed("handler", "/v3/auth/role/revoke"),

  "/v3lockpb.Lock/Lock": relayed("handler", "/v3/lock/lock"),
  "/v3lockpb.Lock/Unlock": relayed("handler", "/v3/lock/unlock"),

  "/v3electionpb.Election/Campaign": relayed("handler", "/v3/election/campaign"),
  "/v3electionpb.Election/Proclaim": relayed("handler", "/v3/election/proclaim"),
  "/v3electionpb.Election/Leader": relayed("handler", "/v3/election/leader"),
  "/v3electionpb.Election/Observe": relayed("handler", "/v3/election/observe"),
  "/v3electionpb.Election/Resign": relayed("handler", "/v3/election/resign"),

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
function relayed(auth: MethodRules["auth"], ...gateway: string[]) {
  return { auth, limits: "none", learner: "refuse", metrics: {}, gateway, proxy: "relay" } as const;
}
