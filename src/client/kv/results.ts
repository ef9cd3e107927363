// Defines the results of key-value calls and builds them from wire responses.

import { serializable } from "../../base/encoding/printable.ts";
import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  ResponseHeader as WireHeader,
} from "../../wire/generated/rpc.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";

/** Identifies the member that responded and the store's revision at that time. */
export interface ResponseHeader {
  /** Identifies the cluster, and is the same on all its members. */
  readonly clusterId: bigint;
  /** The ID of the member that responded. */
  readonly memberId: bigint;
  /** The store's revision when the request was executed. */
  readonly revision: number;
  /** The member's Raft term, which increases with each election. */
  readonly raftTerm: number;
}

/** The outcome of writing one key. */
export interface PutResult {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The revision of this write. */
  readonly revision: number;
  /** The previous key-value pair. It is set only with `prevKv`, and only if the key existed. */
  readonly previous: KeyValue | undefined;
}

/** The outcome of reading or counting a range of keys. */
export interface RangeResult {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The store's revision at the time of the response. */
  readonly revision: number;
  /** The matching keys with their values, in key order unless the read chose another. */
  readonly kvs: readonly KeyValue[];
  /** The total number of keys in the range, regardless of the limit. */
  readonly count: number;
  /** True if the limit excluded some keys. */
  readonly more: boolean;
}

/** The outcome of deleting a key or a range. */
export interface DeleteResult {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The store's revision after the call. It advances only if a key was deleted. */
  readonly revision: number;
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The deleted key-value pairs. The list is empty unless `prevKv` was set. */
  readonly previous: readonly KeyValue[];
}

const emptyHeader: ResponseHeader = Object.freeze(
  serializable({
    clusterId: 0n,
    memberId: 0n,
    revision: 0,
    raftTerm: 0,
  }),
);

export function headerOf(response: { header: WireHeader | undefined }): ResponseHeader {
  return response.header ? serializable(response.header) : emptyHeader;
}

export function putResult(response: PutResponse, keyspace: Keyspace): PutResult {
  const header = headerOf(response);
  return {
    header,
    revision: header.revision,
    previous: response.prevKv && keyspace.keyValue(response.prevKv),
  };
}

export function rangeResult(response: RangeResponse, keyspace: Keyspace): RangeResult {
  const header = headerOf(response);
  return {
    header,
    revision: header.revision,
    kvs: response.kvs.map((kv) => keyspace.keyValue(kv)),
    count: response.count,
    more: response.more,
  };
}

export function deleteResult(response: DeleteRangeResponse, keyspace: Keyspace): DeleteResult {
  const header = headerOf(response);
  return {
    header,
    revision: header.revision,
    deleted: response.deleted,
    previous: response.prevKvs.map((kv) => keyspace.keyValue(kv)),
  };
}
