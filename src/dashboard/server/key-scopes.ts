// Converts between a permission's key range and the form in which the page shows it. A range from
// the store converts back to the same bytes, which revoking it requires.

import { equalBytes } from "../../base/bytes.ts";
import { isOpenEnded, toWireRange, type WireRange } from "../../client/kv/key-range.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { KeyScope } from "../admin-api.ts";
import { invalidRequest } from "./request-error.ts";
import { keyOf } from "./values.ts";

export function scopeOf(range: WireRange): KeyScope {
  const key = keyText(range.key);
  if (range.rangeEnd.length === 0) return { kind: "key", key };
  if (isOpenEnded(range.rangeEnd)) return key === "\\x00" ? { kind: "all" } : { kind: "from", key };
  if (equalBytes(range.rangeEnd, toWireRange({ prefix: range.key }).rangeEnd)) {
    return { kind: "prefix", key };
  }
  return { kind: "range", key, end: keyText(range.rangeEnd) };
}

/** Throws a 400 error if a key is malformed. */
export function rangeOf(scope: KeyScope): WireRange {
  if (scope.kind === "all") return toWireRange({ all: true });
  if (scope.kind === "prefix") return toWireRange({ prefix: keyOf(scope.key) });
  // Older etcd releases stored permissions with an empty key.
  const key = keyOf(scope.key, true);
  if (scope.kind === "range") return { key, rangeEnd: keyOf(scope.end) };
  return { key, rangeEnd: scope.kind === "from" ? Uint8Array.of(0) : new Uint8Array(0) };
}

/** Like `rangeOf`, but also rejects a scope that contains no keys. */
export function grantedRangeOf(scope: KeyScope): WireRange {
  if (scope.kind !== "all") keyOf(scope.key);
  const range = rangeOf(scope);
  if (scope.kind !== "range" || Buffer.compare(range.key, range.rangeEnd) < 0) return range;
  throw invalidRequest("The range is empty, because its end does not sort after its first key.");
}
