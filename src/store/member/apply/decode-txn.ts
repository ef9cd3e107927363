// Decodes a transaction of thousands of operations in steps. Its fields are all lists, so that any stretch of them is a
// TxnRequest of its own. A long transaction within it is taken apart in the same way.

import type { Steps } from "../../../base/async/steps.ts";
import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type RequestOp, TxnRequest } from "../../../wire/generated/rpc.ts";

/** More than a transaction within the default limit has. */
const fieldsPerStep = 512;
/** Of a nested transaction only the length is known: so many bytes count as a field. */
const nestedBytesPerField = 16;
/** Whatever it holds, a request of this size is decoded in a few milliseconds. */
export const promptTxnBytes = 16 * 1024;
const maxDepth = 128;
const nestedTxnTag = 0x22;

/** Fields that are decoded together, and the long nested transaction that follows them, if one does. */
interface Stretch {
  readonly end: number;
  readonly nested?: { branch: "success" | "failure"; start: number; end: number };
}

/** Throws as `decodeRequest` does. */
export function* decodeTxn(source: Uint8Array, start: number, end: number): Steps<TxnRequest> {
  const request = yield* decodeLevel(source, start, end, 0);
  // The decoder has a limit of depth, which it can not count across parts.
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
    const { end: to, nested } = firstStretch(source, from, end);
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

function firstStretch(source: Uint8Array, start: number, end: number): Stretch {
  const txn = new FieldReader(source, start, end);
  try {
    for (let fields = 1, at = start; txn.next(); fields++, at = txn.position) {
      if (txn.wireType !== WireType.bytes) continue;
      const { field, valueStart, valueEnd } = txn;
      if ((field === 2 || field === 3) && source[valueStart] === nestedTxnTag) {
        const bytes = valueEnd - valueStart;
        const operation = new FieldReader(source, valueStart, valueEnd);
        if (bytes > promptTxnBytes && operation.next() && operation.valueEnd === valueEnd) {
          const branch = field === 2 ? "success" : "failure";
          return { end: at, nested: { branch, start: operation.valueStart, end: valueEnd } };
        }
        fields += bytes / nestedBytesPerField;
      }
      if (fields >= fieldsPerStep) return { end: valueEnd };
    }
  } catch {
    // The decoder alone says what is unreadable: all members must refuse the same.
  }
  return { end };
}

function isDeeperThan({ success, failure }: TxnRequest, depth: number): boolean {
  const isDeep = ({ request }: RequestOp) =>
    request?.$case === "requestTxn" && isDeeperThan(request.value, depth - 1);
  return depth < 0 || success.some(isDeep) || failure.some(isDeep);
}
