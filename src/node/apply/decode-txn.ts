// Decodes a transaction of thousands of operations in steps. Its fields are all lists, so that any stretch of them is a
// TxnRequest of its own.

import type { Steps } from "../../base/steps.ts";
import { FieldReader, WireType } from "../../base/varint.ts";
import { decodeRequest } from "../../wire/decode-request.ts";
import { TxnRequest } from "../../wire/generated/rpc.ts";

/** More than a transaction within the default limit has. */
const fieldsPerStep = 512;
/** Whatever it holds, a request of this size is decoded in a few milliseconds. */
export const promptTxnBytes = 16 * 1024;

/** Throws as `decodeRequest` does. */
export function* decodeTxn(source: Uint8Array, start: number, end: number): Steps<TxnRequest> {
  const whole: TxnRequest = { compare: [], success: [], failure: [] };
  for (let from = start; from < end; ) {
    if (from > start) yield;
    const to = endOfStep(source, from, end);
    const part = decodeRequest(TxnRequest, source, from, to);
    whole.compare.push(...part.compare);
    whole.success.push(...part.success);
    whole.failure.push(...part.failure);
    from = to;
  }
  return whole;
}

function endOfStep(source: Uint8Array, start: number, end: number): number {
  const reader = new FieldReader(source, start, end);
  try {
    for (let fields = 1; reader.next(); fields++) {
      if (fields >= fieldsPerStep && reader.wireType === WireType.bytes) return reader.valueEnd;
    }
  } catch {
    // The decoder alone says what is unreadable: all members must refuse the same.
  }
  return end;
}
