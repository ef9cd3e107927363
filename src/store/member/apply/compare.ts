// Evaluates one compare of a transaction against one key, following etcd's rules.

import { compareBytes } from "../../../base/bytes.ts";
import type { Compare } from "../../../wire/generated/rpc.ts";
import type { KeyValueView } from "../../../wire/key-value.ts";

/** Returns true if the compare targets the value. A keys-only read has every other field. */
export function needsValue({ target }: Compare): boolean {
  return target === 3;
}

/** Evaluates a compare for a missing key, whose version, revisions and lease count as 0. */
export function holdsForMissing(compare: Compare): boolean {
  // Every value compare fails for a missing key, even a compare with the empty value.
  if (compare.target === 3) return false;
  return compareNumbers(compare, 0n);
}

/** Evaluates a compare for an existing key. `kv` is a view of `bytes`. */
export function holdsFor(compare: Compare, kv: KeyValueView, bytes: Uint8Array): boolean {
  switch (compare.target) {
    case 0:
      return compareNumbers(compare, BigInt(kv.version));
    case 1:
      return compareNumbers(compare, BigInt(kv.createRevision));
    case 2:
      return compareNumbers(compare, BigInt(kv.modRevision));
    case 3: {
      const union = compare.targetUnion;
      const wanted = union?.$case === "value" ? union.value : new Uint8Array(0);
      const actual = bytes.subarray(kv.valueStart, kv.valueEnd);
      return outcomeHolds(compare.result, compareBytes(actual, wanted));
    }
    case 4:
      return compareNumbers(compare, kv.lease);
    default:
      // As in etcd, an unknown target compares as equal.
      return outcomeHolds(compare.result, 0);
  }
}

const numberCases = ["version", "createRevision", "modRevision", "value", "lease"] as const;

function compareNumbers(compare: Compare, actual: bigint): boolean {
  const union = compare.targetUnion;
  // The expected number is used only if it was set for the compared target. Otherwise it is 0.
  const isForTarget = union && union.$case === numberCases[compare.target as number];
  const wanted = isForTarget && typeof union.value === "bigint" ? union.value : 0n;
  return outcomeHolds(compare.result, actual < wanted ? -1 : actual > wanted ? 1 : 0);
}

/**
 * Returns true if `order` satisfies the compare operator `wanted`. `order` is negative if the
 * actual value is less than the expected one, 0 if they are equal, and positive otherwise.
 */
export function outcomeHolds(wanted: number, order: number): boolean {
  switch (wanted) {
    case 0:
      return order === 0;
    case 1:
      return order > 0;
    case 2:
      return order < 0;
    case 3:
      return order !== 0;
    default:
      return true;
  }
}
