// Finds out what a request can change, as far as `CrossSiteGuard` needs to know.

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
import type { RpcPath, RulesOf } from "../rpc-methods.ts";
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

type InspectedPath = {
  [Path in RpcPath]: RulesOf<Path>["crossSite"] extends "inspect" ? Path : never;
}[RpcPath];

/** Returns the inspector of a method whose `crossSite` rule is `inspect`. */
export function inspectorOf(path: string): Inspector {
  return inspectors[path as InspectedPath];
}

const inspectors: Readonly<Record<InspectedPath, Inspector>> = {
  "/etcdserverpb.KV/Put": writing(PutRequest, ({ key, value }) => [keyWrite(key, value)]),
  "/etcdserverpb.KV/DeleteRange": writing(DeleteRangeRequest, (request) => [rangeWrite(request)]),
  "/etcdserverpb.KV/Txn": writing(TxnRequest, (txn) =>
    writesOfTxn(txn).map((one) => (one.rangeEnd ? rangeWrite(one) : keyWrite(one.key, one.value))),
  ),

  "/etcdserverpb.Lease/LeaseRevoke": inspector(LeaseRevokeRequest, ({ ID }) => ({ revokes: ID })),

  "/etcdserverpb.Maintenance/Alarm": inspector(AlarmRequest, ({ action }) =>
    action === AlarmAction.GET ? { writes: [] } : "administration",
  ),

  "/v3lockpb.Lock/Lock": writing(LockRequest, writesOfContender),
  "/v3lockpb.Lock/Unlock": writing(UnlockRequest, ({ key }) => [keyWrite(key)]),

  "/v3electionpb.Election/Campaign": writing(CampaignRequest, writesOfContender),
  "/v3electionpb.Election/Proclaim": writing(ProclaimRequest, ({ leader, value }) =>
    leader ? [keyWrite(leader.key, value)] : [],
  ),
  "/v3electionpb.Election/Resign": writing(ResignRequest, ({ leader }) =>
    leader ? [keyWrite(leader.key)] : [],
  ),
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
