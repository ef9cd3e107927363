// Computes entry sizes. The payload size limits uncommitted and in-flight entries. The encoded
// protobuf size limits append messages and the entries that are being applied.

import { varintSize } from "../../base/encoding/varint.ts";
import type { Entry, Proposal } from "./types.ts";

/**
 * Returns the size of an encoded raftpb.Entry. The type is omitted for normal entries, and the data
 * for empty ones.
 */
function encodedSize(entry: Entry): number {
  const { length } = entry.data;
  let bytes = 2 + varintSize(entry.term) + varintSize(entry.index);
  if (entry.type !== 0) bytes += 2;
  if (length > 0) bytes += 1 + varintSize(length) + length;
  return bytes;
}

/** Returns the total encoded size of `entries`. */
export function encodedSizeOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) bytes += encodedSize(entries[i] as Entry);
  return bytes;
}

/** Returns the total size of the entries' data, so an empty entry counts as 0. */
export function payloadSizeOf(entries: readonly Proposal[]): number {
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) bytes += (entries[i] as Proposal).data.length;
  return bytes;
}

/**
 * Returns the largest `end` for which entries[from, end) encode to at most `maxBytes`. The first
 * entry is always included, even if it exceeds the limit.
 */
export function endWithin(
  entries: readonly Entry[],
  from: number,
  to: number,
  maxBytes: number,
): number {
  if (maxBytes === Number.POSITIVE_INFINITY || to - from <= 1) return to;
  let bytes = encodedSize(entries[from] as Entry);
  for (let i = from + 1; i < to; i++) {
    bytes += encodedSize(entries[i] as Entry);
    if (bytes > maxBytes) return i;
  }
  return to;
}
