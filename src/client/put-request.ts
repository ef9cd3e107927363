// The options of a write, and the PutRequest they make.

import { typeName } from "../base/encoding/to-bytes.ts";
import { insteadOf } from "../base/options/lenient-rules.ts";
import { Kind } from "../base/options/option-rules.ts";
import type { PutRequest } from "../wire/generated/rpc.ts";
import { type Bytes, toBytes } from "./bytes.ts";
import type { CallOptions } from "./call-options.ts";
import { callKinds, clientOptionRules } from "./call-options.ts";
import { invalidArgument } from "./errors.ts";

export interface PutOptions extends CallOptions {
  /** Attach the key to this lease: it is deleted when the lease ends. */
  readonly lease?: bigint | { readonly id: bigint };
  /** Return what the key held before. */
  readonly prevKv?: boolean;
  /** Keep the value (give "" for it); fails when the key does not exist. */
  readonly ignoreValue?: boolean;
  /** Keep the lease; fails when the key does not exist. */
  readonly ignoreLease?: boolean;
}

const leaseAdvice = insteadOf("lease", "give a lease, which client.lease({ ttlMs }) makes");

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

/** With the key as the caller knows it. */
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

/** Throws for what is no lease: the key would stay for ever. */
function leaseId(lease: PutOptions["lease"] = 0n): bigint {
  // As `isTemporary && lease` gives, and as etcd writes "none".
  if ([false, 0, "0"].includes(lease as never)) return 0n;
  const id = typeof lease === "bigint" ? lease : lease?.id;
  if (typeof id === "bigint") return id;
  const text = `Cannot attach a key to ${typeName(lease)}: give a lease, or its id as a bigint`;
  throw invalidArgument(text);
}
