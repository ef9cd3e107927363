// Lists what a transaction could write, without evaluating its comparisons.

import type { DeleteRangeRequest, PutRequest, TxnRequest } from "./generated/rpc.ts";

/** A put, or a delete if it has a `rangeEnd`, which is empty for a single key. */
export type Write = (PutRequest & { readonly rangeEnd?: undefined }) | DeleteRangeRequest;

/** Returns the puts and deletes of both branches, at every depth. */
export function writesOfTxn({ success, failure }: TxnRequest): Write[] {
  return success.concat(failure).flatMap(({ request }) => {
    if (request?.$case === "requestTxn") return writesOfTxn(request.value);
    return request && request.$case !== "requestRange" ? [request.value] : [];
  });
}
