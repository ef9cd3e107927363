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
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}

export interface PutResult {
  readonly header: ResponseHeader;
  /** The revision of this write. */
  readonly revision: number;
  /** The previous key-value pair. It is set only with `prevKv`, and only if the key existed. */
  readonly previous: KeyValue | undefined;
}

export interface RangeResult {
  readonly header: ResponseHeader;
  /** The store's revision at the time of the response. */
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** The total number of keys in the range, regardless of the limit. */
  readonly count: number;
  /** True if the limit excluded some keys. */
  readonly more: boolean;
}

export interface DeleteResult {
  readonly header: ResponseHeader;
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
