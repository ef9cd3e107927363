// Defines the options of puts and deletes, and builds put requests. Transactions use them too.

import { typeName } from "../../base/encoding/to-bytes.ts";
import { type Advice, Kind } from "../../base/options/option-rules.ts";
import { ttlKind } from "../../base/options/ttl.ts";
import type { PutRequest } from "../../wire/generated/rpc.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import { invalidArgument } from "../errors.ts";
import { rangeAdvice } from "./key-range.ts";

export interface PutOptions extends CallOptions {
  /** Attaches the key to this lease, so that the key is deleted when the lease ends. */
  readonly lease?: bigint | { readonly id: bigint };
  /**
   * Deletes the key after this time, rounded up to whole seconds, unless it is written again. A key
   * that is written often may live longer by 5% of this time, or 1 to 60 seconds. It must be positive,
   * and `Infinity` means no expiry. The option is ignored with a warning if `lease` is set.
   */
  readonly ttlMs?: number;
  /**
   * With `ttlMs`, lets the key share a lease with other keys of its namespace that expire at about the
   * same time, which saves a request for each new key. Do not renew or revoke such a lease.
   */
  readonly sharesLease?: boolean;
  /** Returns the previous key-value pair in the result. */
  readonly prevKv?: boolean;
  /**
   * Keeps the key's current value. Pass an empty string as the value. The put fails if the key does
   * not exist.
   */
  readonly ignoreValue?: boolean;
  /** Keeps the key's current lease. The put fails if the key does not exist. */
  readonly ignoreLease?: boolean;
}

const putKinds = {
  ...callKinds,
  lease: Kind.any,
  prevKv: Kind.boolean,
  ignoreValue: Kind.boolean,
  ignoreLease: Kind.boolean,
  sharesLease: Kind.boolean,
};

/** The rules for a put that grants no lease of its own. */
export const putRules = clientOptionRules<Omit<PutOptions, "ttlMs">>("put", putKinds, {
  ttl: insteadOfLease("use { ttlMs }, or pass a lease as { lease }"),
  ttlMs: insteadOfLease(
    "it applies only without a lease and outside a transaction. In a transaction, pass a lease from client.lease({ ttlMs })",
  ),
});

export const expiringPutRules = clientOptionRules<PutOptions>("put", {
  ...putKinds,
  ttlMs: ttlKind,
});

/** The rules for the commit of a transaction that puts a key without a lease. */
export const permanentTxnRules = clientOptionRules<CallOptions>("commit", callKinds, {
  ttl: { text: "pass a lease from client.lease({ ttlMs }) to each op.put", isFatal: () => true },
});

/** Returns advice that is fatal unless the options attach the key to a lease. */
function insteadOfLease(text: string): Advice {
  return { text, isFatal: ({ lease }) => leaseId(lease as PutOptions["lease"]) === 0n };
}

/** Builds a put request. The key does not yet include the namespace's prefix. */
export function putRequest(key: Bytes, value: Bytes, options: PutOptions): PutRequest {
  const { ignoreValue = false } = options;
  return {
    key: toBytes(key),
    value: toBytes(ignoreValue ? (value ?? "") : value),
    lease: leaseId(options.lease),
    prevKv: options.prevKv ?? false,
    ignoreValue,
    ignoreLease: options.ignoreLease ?? false,
  };
}

/**
 * Returns the ID of the `lease` option. Throws if the option is not a lease, because ignoring it
 * would make the key permanent.
 */
function leaseId(lease: PutOptions["lease"] = 0n): bigint {
  // `false` results from `isTemporary && lease`, and etcd uses 0 for "no lease".
  if ([false, 0, "0"].includes(lease as never)) return 0n;
  const id = typeof lease === "bigint" ? lease : lease?.id;
  if (typeof id === "bigint") return id;
  const text = `Cannot attach a key to ${typeName(lease)}: pass a lease, or its id as a bigint`;
  throw invalidArgument(text);
}

export interface DeleteOptions extends CallOptions {
  /** Returns the deleted key-value pairs in the result. */
  readonly prevKv?: boolean;
}

export const deleteRules = clientOptionRules<DeleteOptions>(
  "delete",
  { ...callKinds, prevKv: Kind.boolean },
  rangeAdvice,
);
