// Whether one of a transaction's compares holds for one key, by etcd's rules.

import { compareBytes } from "../../../base/bytes.ts";
import type { Compare } from "../../../wire/generated/rpc.ts";
import type { KeyValueView } from "../../../wire/key-value.ts";

/** Versions and revisions are known without reading a key's value. */
export function needsValue({ target }: Compare): boolean {
  return target === 3 || target === 4;
}

/** A missing key counts as one with zeros. */
export function holdsForMissing(compare: Compare): boolean {
  // A missing key has no value to compare with, not even an empty one.
  if (compare.target === 3) return false;
  return compareNumbers(compare, 0n);
}

/** `kv` is a view of `bytes`. */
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
      // An unknown target compares nothing with nothing, as in etcd.
      return outcomeHolds(compare.result, 0);
  }
}

const numberCases = ["version", "createRevision", "modRevision", "value", "lease"] as const;

function compareNumbers(compare: Compare, actual: bigint): boolean {
  const union = compare.targetUnion;
  // The number counts only when it was given for the target that is compared; otherwise it is 0.
  const given = union && union.$case === numberCases[compare.target as number];
  const wanted = given && typeof union.value === "bigint" ? union.value : 0n;
  return outcomeHolds(compare.result, actual < wanted ? -1 : actual > wanted ? 1 : 0);
}

/** `order`: below 0 when the actual is less than what it is compared with. */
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
