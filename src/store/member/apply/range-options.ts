// Converts range requests and range errors between their protobuf form and the store's types.

import { asBuffer } from "../../../base/bytes.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { RangeRequest } from "../../../wire/generated/rpc.ts";
import type { RangeFailure, RangeOptions } from "../../mvcc/range/range.ts";

/** Converts a decoded RangeRequest to the store's range options. */
export function rangeOptionsOf(request: RangeRequest): RangeOptions {
  const rangeEnd = rangeEndOf(request.rangeEnd);
  return {
    key: asBuffer(request.key),
    ...(rangeEnd && { rangeEnd }),
    limit: Math.max(0, request.limit),
    revision: request.revision,
    sortOrder: request.sortOrder,
    sortTarget: request.sortTarget,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: request.minModRevision,
    maxModRevision: request.maxModRevision,
    minCreateRevision: request.minCreateRevision,
    maxCreateRevision: request.maxCreateRevision,
  };
}

/**
 * Converts a request's `range_end` for the store. An empty one, which selects a single key, becomes
 * undefined. A single zero byte still means "to the last key".
 */
export function rangeEndOf(bytes: Uint8Array): Buffer | undefined {
  return bytes.length === 0 ? undefined : asBuffer(bytes);
}

export function rangeErrorOf({ error }: RangeFailure): EtcdError {
  return error === "compacted" ? EtcdErrors.compacted : EtcdErrors.futureRevision;
}
