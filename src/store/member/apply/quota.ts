// The space quota, which decides whether a command still fits into the database. Deletes,
// compactions and reads always fit, so that space can be reclaimed.

import { decodeRequest } from "../../../wire/decode-request.ts";
import { TxnRequest } from "../../../wire/generated/rpc.ts";
import type { Store } from "../../mvcc/store.ts";
import { CommandField } from "./command-field.ts";

const defaultQuotaBytes = 2 * 1024 * 1024 * 1024;
/** etcd's estimates of the storage overhead of a key and of a lease. */
const keyOverheadBytes = 256;
const leaseOverheadBytes = 64;
/** The encoded size of a put with a one-byte key inside a transaction. */
const smallestPutBytes = 7;

export class Quota {
  /** The quota in bytes, or Infinity if it is disabled. */
  readonly maxBytes: number;
  readonly #store: Store;

  /** `configuredBytes` is 0 for the default of 2 GiB, or negative to disable the quota. */
  constructor(configuredBytes: number, store: Store) {
    this.#store = store;
    if (configuredBytes < 0) this.maxBytes = Number.POSITIVE_INFINITY;
    else this.maxBytes = configuredBytes === 0 ? defaultQuotaBytes : configuredBytes;
  }

  /** Counts live rows instead of file sizes, because later merges reclaim the deleted rows. */
  get usedBytes(): number {
    return this.#store.size().inUseBytes + this.#store.memtableBytes;
  }

  fits(field: CommandField, message: Uint8Array, start: number, end: number): boolean {
    const used = this.usedBytes;
    // Skip decoding if the request would fit even if it consisted only of minimal puts.
    const maxPuts = 1 + (end - start) / smallestPutBytes;
    if (used + (end - start) + maxPuts * keyOverheadBytes < this.maxBytes) return true;
    const cost = costOf(field, message, start, end);
    // Exclude the memory held by a large delete. It must not trigger the alarm that the delete may
    // be meant to prevent.
    return cost === 0 || used - this.#store.longCommandBytes + cost < this.maxBytes;
  }
}

/**
 * Returns etcd's estimate of the bytes that a command adds to the database. It is 0 for a command
 * that only reads or deletes.
 */
export function costOf(
  field: CommandField,
  message: Uint8Array,
  start: number,
  end: number,
): number {
  switch (field) {
    case CommandField.put:
      return keyOverheadBytes + (end - start);
    case CommandField.txn:
      return costOfTxn(decodeRequest(TxnRequest, message, start, end));
    case CommandField.leaseGrant:
      return leaseOverheadBytes;
    default:
      return 0;
  }
}

export function costOfTxn(request: TxnRequest): number {
  const costs = [request.success, request.failure].map((operations) =>
    operations.reduce((sum, operation) => {
      if (operation.request?.$case === "requestPut") {
        const { key, value } = operation.request.value;
        return sum + keyOverheadBytes + key.length + value.length;
      }
      return operation.request?.$case === "requestTxn"
        ? sum + costOfTxn(operation.request.value)
        : sum;
    }, 0),
  );
  return Math.max(...costs);
}
