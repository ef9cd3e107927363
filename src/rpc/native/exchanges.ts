// The requests that a native protocol client can make, each with its frame type and its request and
// reply codecs.

import * as portal from "../../wire/generated/portal.ts";

export interface Exchange<Request, Reply> {
  readonly type: number;
  readonly requests: portal.MessageFns<Request>;
  readonly replies: portal.MessageFns<Reply>;
}

const Type = portal.MessageType;

export const exchanges = {
  set: exchange(Type.MsgSetReq, portal.SetRequest, portal.SetResponse),
  get: exchange(Type.MsgGetReq, portal.GetRequest, portal.GetResponse),
  delete: exchange(Type.MsgDeleteReq, portal.DeleteRequest, portal.DeleteResponse),
  range: exchange(Type.MsgRangeReq, portal.RangeRequest, portal.RangeResponse),
  txn: exchange(Type.MsgTxnReq, portal.TxnRequest, portal.TxnResponse),
  watch: exchange(Type.MsgWatchCreateReq, portal.WatchCreateRequest, portal.WatchCreateResponse),
  cancelWatch: exchange(
    Type.MsgWatchCancelReq,
    portal.WatchCancelRequest,
    portal.WatchCancelResponse,
  ),
  grantLease: exchange(Type.MsgLeaseGrantReq, portal.LeaseGrantRequest, portal.LeaseGrantResponse),
  keepLeaseAlive: exchange(
    Type.MsgLeaseKeepAliveReq,
    portal.LeaseKeepAliveRequest,
    portal.LeaseKeepAliveResponse,
  ),
  revokeLease: exchange(
    Type.MsgLeaseRevokeReq,
    portal.LeaseRevokeRequest,
    portal.LeaseRevokeResponse,
  ),
  leaseTimeToLive: exchange(
    Type.MsgLeaseTimeToLiveReq,
    portal.LeaseTimeToLiveRequest,
    portal.LeaseTimeToLiveResponse,
  ),
  authenticate: exchange(Type.MsgAuthReq, portal.AuthRequest, portal.AuthResponse),
  hello: exchange(Type.MsgHelloReq, portal.HelloRequest, portal.HelloResponse),
} as const;

const repeatableTypes: ReadonlySet<number> = new Set(
  [
    exchanges.get,
    exchanges.range,
    exchanges.hello,
    exchanges.leaseTimeToLive,
    exchanges.keepLeaseAlive,
  ].map(({ type }) => type),
);

/** Returns true if the request may be executed twice, and in any order with others. */
export function isRepeatable({ type }: { readonly type: number }): boolean {
  return repeatableTypes.has(type);
}

function exchange<Request, Reply>(
  type: number,
  requests: portal.MessageFns<Request>,
  replies: portal.MessageFns<Reply>,
): Exchange<Request, Reply> {
  return { type, requests, replies };
}
