// Decodes a transaction with thousands of operations in steps. All fields of a TxnRequest are
// repeated, so any run of consecutive fields is a valid TxnRequest and can be decoded separately. A
// large nested transaction is split in the same way.

import type { Steps } from "../../../base/async/steps.ts";
import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type RequestOp, TxnRequest } from "../../../wire/generated/rpc.ts";

/**
 * This exceeds the size of any transaction within the default --max-txn-ops, so those decode in one
 * step.
 */
const fieldsPerStep = 512;
/**
 * Only the length of a nested transaction is known, so its field count is estimated from this many
 * bytes per field.
 */
const nestedBytesPerField = 16;
/**
 * Largest transaction that is decoded without steps. Any request of this size decodes in a few
 * milliseconds.
 */
export const maxInlineTxnBytes = 16 * 1024;
const maxDepth = 128;
const nestedTxnTag = 0x22;

/**
 * A run of fields that are decoded together, and the large nested transaction that follows it, if
 * any.
 */
interface Chunk {
  readonly end: number;
  readonly nested?: { branch: "success" | "failure"; start: number; end: number };
}

/** Decodes source[start, end) in steps. Throws the same errors as `decodeRequest`. */
export function* decodeTxn(source: Uint8Array, start: number, end: number): Steps<TxnRequest> {
  const request = yield* decodeLevel(source, start, end, 0);
  // The decoder cannot enforce its nesting limit across chunks. A request that is too deep is
  // decoded again in one piece, which raises the decoder's own error.
  return isDeeperThan(request, maxDepth) ? decodeRequest(TxnRequest, source, start, end) : request;
}

function* decodeLevel(
  source: Uint8Array,
  start: number,
  end: number,
  depth: number,
): Steps<TxnRequest> {
  const whole: TxnRequest = { compare: [], success: [], failure: [] };
  for (let from = start; from < end && depth <= maxDepth; ) {
    if (from > start) yield;
    const { end: to, nested } = firstChunk(source, from, end);
    const part = decodeRequest(TxnRequest, source, from, to);
    for (const compare of part.compare) whole.compare.push(compare);
    for (const operation of part.success) whole.success.push(operation);
    for (const operation of part.failure) whole.failure.push(operation);
    from = nested?.end ?? to;
    if (!nested) continue;
    yield;
    const value = yield* decodeLevel(source, nested.start, nested.end, depth + 1);
    whole[nested.branch].push({ request: { $case: "requestTxn", value } });
  }
  return whole;
}

function firstChunk(source: Uint8Array, start: number, end: number): Chunk {
  const txn = new FieldReader(source, start, end);
  try {
    for (let fields = 1, at = start; txn.next(); fields++, at = txn.position) {
      if (txn.wireType !== WireType.bytes) continue;
      const { field, valueStart, valueEnd } = txn;
      if ((field === 2 || field === 3) && source[valueStart] === nestedTxnTag) {
        const bytes = valueEnd - valueStart;
        const operation = new FieldReader(source, valueStart, valueEnd);
        if (bytes > maxInlineTxnBytes && operation.next() && operation.valueEnd === valueEnd) {
          const branch = field === 2 ? "success" : "failure";
          return { end: at, nested: { branch, start: operation.valueStart, end: valueEnd } };
        }
        fields += bytes / nestedBytesPerField;
      }
      if (fields >= fieldsPerStep) return { end: valueEnd };
    }
  } catch {
    // Leave malformed input to the decoder, so that all members reject exactly the same requests.
  }
  return { end };
}

function isDeeperThan({ success, failure }: TxnRequest, depth: number): boolean {
  const isDeep = ({ request }: RequestOp) =>
    request?.$case === "requestTxn" && isDeeperThan(request.value, depth - 1);
  return depth < 0 || success.some(isDeep) || failure.some(isDeep);
}
