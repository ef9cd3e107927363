// Defines the options of puts and deletes, and builds put requests. Transactions use them too.

import { latin1 } from "../../base/bytes.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { type Advice, Kind } from "../../base/options/option-rules.ts";
import { ttlKind } from "../../base/options/ttl.ts";
import type { PutRequest } from "../../wire/generated/rpc.ts";
import { type Bytes, toBytes, toRequestBytes } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import { invalidArgument } from "../errors.ts";
import { rangeAdvice } from "./key-range.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Expiry } from "./ttl-leases.ts";

/** Controls the expiry of a written key, and what the put keeps and returns. */
export interface PutOptions extends CallOptions {
  /** Attaches the key to this lease, so that the key is deleted when the lease ends. */
  readonly lease?:
    | bigint
    | {
        /** The lease's ID. This form lets the caller pass a `Lease`. */
        readonly id: bigint;
      };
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
const plainPutRules = clientOptionRules<Omit<PutOptions, "ttlMs">>("put", putKinds, {
  ttl: insteadOfLease("use { ttlMs }, or pass a lease as { lease }"),
  ttlMs: insteadOfLease("it applies only without a lease"),
});

const expiringPutRules = clientOptionRules<PutOptions>("put", {
  ...putKinds,
  ttlMs: ttlKind,
});

/** The rules for the commit of a transaction that puts a key without a lease. */
export const permanentTxnRules = clientOptionRules<CallOptions>("commit", callKinds, {
  ttl: { text: "pass { ttlMs } to each op.put", isFatal: () => true },
});

/** Returns advice that is fatal unless the options attach the key to a lease. */
function insteadOfLease(text: string): Advice {
  return { text, isFatal: ({ lease }) => leaseId(lease as PutOptions["lease"]) === 0n };
}

/** A put request. With an expiry, it needs a lease from `TtlLeases` before it is sent. */
export type Put = PutRequest & { readonly expiry: Expiry | undefined };

export const putRules = { read: readPutOptions };

/** Validates the options of a put. The result has `ttlMs` only if the put needs a lease for it. */
function readPutOptions(options: PutOptions): PutOptions {
  // `false` results from `isTemporary && ttlMs`.
  if ((options.ttlMs ?? false) === false || leaseId(options.lease) !== 0n)
    return plainPutRules.read(options);
  // `read` would treat 0 and "" as unset.
  if (!options.ttlMs) expiringPutRules.check({ ttlMs: options.ttlMs });
  return expiringPutRules.read(options);
}

/** Validates and copies the arguments of a put, and returns a function that builds its request. */
export function preparePut(key: Bytes, value: Bytes, options: PutOptions) {
  const { ignoreValue = false, ignoreLease = false, prevKv = false } = options;
  const [ownKey, bytes] = [toBytes(key), toRequestBytes(ignoreValue ? (value ?? "") : value)];
  const lease = leaseId(options.lease);
  const { ttlMs, sharesLease: isShared = false } = readPutOptions(options);
  return (keyspace: Keyspace): Put => {
    const key = keyspace.key(ownKey);
    const owner = ttlMs ? latin1(isShared ? keyspace.prefix : key) : "";
    const expiry = ttlMs && lease === 0n ? { ttlMs, owner, isShared, key } : undefined;
    return { key, value: bytes, lease, prevKv, ignoreValue, ignoreLease, expiry };
  };
}

/**
 * Returns the ID of the `lease` option. Throws if the option is not a lease, because ignoring it
 * would make the key permanent.
 */
function leaseId(lease: PutOptions["lease"] = 0n): bigint {
  const id = typeof lease === "bigint" ? lease : lease?.id;
  if (typeof id === "bigint") return id;
  // `false` results from `isTemporary && lease`, and etcd uses 0 for "no lease".
  if ([false, 0, "0"].includes(lease as never)) return 0n;
  const text = `Cannot attach a key to ${typeName(lease)}: pass a lease, or its id as a bigint`;
  throw invalidArgument(text);
}

/** Controls what a delete returns. */
export interface DeleteOptions extends CallOptions {
  /** Returns the deleted key-value pairs in the result. */
  readonly prevKv?: boolean;
}

export const deleteRules = clientOptionRules<DeleteOptions>(
  "delete",
  { ...callKinds, prevKv: Kind.boolean },
  rangeAdvice,
);
