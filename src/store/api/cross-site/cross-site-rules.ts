// The table of what each RPC method can change, as far as `CrossSiteGuard` needs to know. A new
// method does not compile until it has a row here.

import { latin1 } from "../../../base/bytes.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import {
  CampaignRequest,
  ProclaimRequest,
  ResignRequest,
} from "../../../wire/generated/election.ts";
import { LockRequest, UnlockRequest } from "../../../wire/generated/lock.ts";
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmRequest,
  DeleteRangeRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";
import { writesOfTxn } from "../../../wire/txn-writes.ts";
import type { RpcPath } from "../rpc-methods.ts";
import type { KeyWrite } from "./protected-keys.ts";

/** Describes the changes that one request can make. */
export type Effect =
  | "administration"
  | { readonly revokes: bigint }
  | { readonly writes: readonly KeyWrite[] };

/**
 * Decodes a request. The handler receives the re-encoded `message`, so it cannot interpret unusual
 * protobuf differently from the check.
 */
export type Inspector = (bytes: Uint8Array) => {
  readonly effect: Effect;
  readonly message: Uint8Array;
};

/** Every page may call an `open` method, and no page of another site may call an `administration` method. */
export type CrossSiteRule = "open" | "administration" | Inspector;

export const crossSiteRules: Readonly<Record<RpcPath, CrossSiteRule>> = {
  "/etcdserverpb.KV/Range": "open",
  "/etcdserverpb.KV/RangeStream": "open",
  "/etcdserverpb.KV/Put": writing(PutRequest, ({ key, value }) => [keyWrite(key, value)]),
  "/etcdserverpb.KV/DeleteRange": writing(DeleteRangeRequest, (request) => [rangeWrite(request)]),
  "/etcdserverpb.KV/Txn": writing(TxnRequest, (txn) =>
    writesOfTxn(txn).map((one) => (one.rangeEnd ? rangeWrite(one) : keyWrite(one.key, one.value))),
  ),
  "/etcdserverpb.KV/Compact": "open",
  "/etcdserverpb.Watch/Watch": "open",

  "/etcdserverpb.Lease/LeaseGrant": "open",
  "/etcdserverpb.Lease/LeaseRevoke": inspector(LeaseRevokeRequest, ({ ID }) => ({ revokes: ID })),
  "/etcdserverpb.Lease/LeaseKeepAlive": "open",
  "/etcdserverpb.Lease/LeaseTimeToLive": "open",
  "/etcdserverpb.Lease/LeaseLeases": "open",

  "/etcdserverpb.Cluster/MemberAdd": "administration",
  "/etcdserverpb.Cluster/MemberRemove": "administration",
  "/etcdserverpb.Cluster/MemberUpdate": "administration",
  "/etcdserverpb.Cluster/MemberList": "open",
  "/etcdserverpb.Cluster/MemberPromote": "administration",

  "/etcdserverpb.Maintenance/Alarm": inspector(AlarmRequest, ({ action }) =>
    action === AlarmAction.GET ? { writes: [] } : "administration",
  ),
  "/etcdserverpb.Maintenance/Status": "open",
  "/etcdserverpb.Maintenance/Defragment": "administration",
  "/etcdserverpb.Maintenance/Scrub": "administration",
  "/etcdserverpb.Maintenance/Load": "administration",
  "/etcdserverpb.Maintenance/Hash": "open",
  "/etcdserverpb.Maintenance/HashKV": "open",
  // Unlike a range over all keys, a snapshot contains the password hashes.
  "/etcdserverpb.Maintenance/Snapshot": "administration",
  "/etcdserverpb.Maintenance/MoveLeader": "administration",
  "/etcdserverpb.Maintenance/Downgrade": "administration",

  "/etcdserverpb.Auth/AuthEnable": "administration",
  "/etcdserverpb.Auth/AuthDisable": "administration",
  "/etcdserverpb.Auth/AuthStatus": "open",
  "/etcdserverpb.Auth/Authenticate": "open",
  "/etcdserverpb.Auth/UserAdd": "administration",
  "/etcdserverpb.Auth/UserGet": "open",
  "/etcdserverpb.Auth/UserList": "open",
  "/etcdserverpb.Auth/UserDelete": "administration",
  "/etcdserverpb.Auth/UserChangePassword": "administration",
  "/etcdserverpb.Auth/UserGrantRole": "administration",
  "/etcdserverpb.Auth/UserRevokeRole": "administration",
  "/etcdserverpb.Auth/RoleAdd": "administration",
  "/etcdserverpb.Auth/RoleGet": "open",
  "/etcdserverpb.Auth/RoleList": "open",
  "/etcdserverpb.Auth/RoleDelete": "administration",
  "/etcdserverpb.Auth/RoleGrantPermission": "administration",
  "/etcdserverpb.Auth/RoleRevokePermission": "administration",

  "/v3lockpb.Lock/Lock": writing(LockRequest, writesOfContender),
  "/v3lockpb.Lock/Unlock": writing(UnlockRequest, ({ key }) => [keyWrite(key)]),

  "/v3electionpb.Election/Campaign": writing(CampaignRequest, writesOfContender),
  "/v3electionpb.Election/Proclaim": writing(ProclaimRequest, ({ leader, value }) =>
    leader ? [keyWrite(leader.key, value)] : [],
  ),
  "/v3electionpb.Election/Leader": "open",
  "/v3electionpb.Election/Observe": "open",
  "/v3electionpb.Election/Resign": writing(ResignRequest, ({ leader }) =>
    leader ? [keyWrite(leader.key)] : [],
  ),

  "/grpc.health.v1.Health/Check": "open",
  "/grpc.health.v1.Health/List": "open",
  "/grpc.health.v1.Health/Watch": "open",
};

interface Codec<Request> {
  decode(bytes: Uint8Array): Request;
  encode(request: Request): { finish(): Uint8Array };
}

function inspector<Request>(
  codec: Codec<Request>,
  effectOf: (request: Request) => Effect,
): Inspector {
  return (bytes) => {
    const request = decodeRequest(codec, bytes, 0, bytes.length);
    return { effect: effectOf(request), message: codec.encode(request).finish() };
  };
}

function writing<Request>(
  codec: Codec<Request>,
  writesOf: (request: Request) => KeyWrite[],
): Inspector {
  return inspector(codec, (request) => ({ writes: writesOf(request) }));
}

/** Returns the put of `KeyQueue.enter`. */
function writesOfContender({
  name,
  lease,
  value,
}: LockRequest & { readonly value?: Uint8Array }): KeyWrite[] {
  return [keyWrite(Buffer.concat([name, Buffer.from(`/${lease.toString(16)}`)]), value)];
}

function keyWrite(key: Uint8Array, value?: Uint8Array): KeyWrite {
  return { key: latin1(key), end: "", value };
}

function rangeWrite({ key, rangeEnd }: DeleteRangeRequest): KeyWrite {
  return { key: latin1(key), end: latin1(rangeEnd) };
}
