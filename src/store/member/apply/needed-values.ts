// Finds the keys whose stored values decide what a command does, without reading the store.

import { decodeRequest } from "../../../wire/decode-request.ts";
import { type Compare, PutRequest, TxnRequest } from "../../../wire/generated/rpc.ts";
import { CommandField } from "./command-field.ts";

type Keys = Pick<Compare, "key"> & Partial<Pick<Compare, "rangeEnd">>;

const valueTarget = 3;

/** Covers every branch of a transaction, but not the values that only go into the reply. */
export function neededValues(
  field: number,
  message: Uint8Array,
  start: number,
  end: number,
): Keys[] {
  if (field === CommandField.put) return ofPut(decodeRequest(PutRequest, message, start, end));
  return field === CommandField.txn ? ofTxn(decodeRequest(TxnRequest, message, start, end)) : [];
}

function ofPut(put: PutRequest): Keys[] {
  return put.ignoreValue || put.ignoreLease ? [put] : [];
}

function ofTxn({ compare, success, failure }: TxnRequest): Keys[] {
  const nested = success.concat(failure).flatMap(({ request }) => {
    if (request?.$case === "requestTxn") return ofTxn(request.value);
    return request?.$case === "requestPut" ? ofPut(request.value) : [];
  });
  return [...compare.filter(({ target }) => target === valueTarget), ...nested];
}
