// Finds the keys that a command could write, without reading the store.

import { decodeRequest } from "../../../wire/decode-request.ts";
import { DeleteRangeRequest, PutRequest, TxnRequest } from "../../../wire/generated/rpc.ts";
import { type Write, writesOfTxn } from "../../../wire/txn-writes.ts";
import { CommandField } from "./command-field.ts";

/** Returns the puts and deletes of message[start, end), in every branch of a transaction. */
export function writesOf(field: number, message: Uint8Array, start: number, end: number): Write[] {
  if (field === CommandField.put) return [decodeRequest(PutRequest, message, start, end)];
  if (field === CommandField.deleteRange)
    return [decodeRequest(DeleteRangeRequest, message, start, end)];
  return field === CommandField.txn
    ? writesOfTxn(decodeRequest(TxnRequest, message, start, end))
    : [];
}
