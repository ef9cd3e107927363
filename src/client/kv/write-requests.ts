// Defines the options of puts and deletes, and builds put requests. Transactions use them too.

import { typeName } from "../../base/encoding/to-bytes.ts";
import { insteadOf, Kind } from "../../base/options/option-rules.ts";
import type { PutRequest } from "../../wire/generated/rpc.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import { invalidArgument } from "../errors.ts";
import { rangeAdvice } from "./key-range.ts";

export interface PutOptions extends CallOptions {
  /** Attaches the key to this lease, so that the key is deleted when the lease ends. */
  readonly lease?: bigint | { readonly id: bigint };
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

const leaseAdvice = insteadOf("lease", "pass a lease from client.lease({ ttlMs })");

export const putRules = clientOptionRules<PutOptions>(
  "put",
  {
    ...callKinds,
    lease: Kind.any,
    prevKv: Kind.boolean,
    ignoreValue: Kind.boolean,
    ignoreLease: Kind.boolean,
  },
  { ttl: leaseAdvice, ttlMs: leaseAdvice },
);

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
