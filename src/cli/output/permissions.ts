// Formats a role's permissions.

import type { Permission } from "../../client/auth.ts";
import { isOpenEnded, prefixEnd } from "../../client/kv/key-range.ts";

/**
 * Formats the permissions that allow `type` as etcdctl does. Each line is a list of parts, because
 * keys can be arbitrary bytes.
 */
export function permissionLines(
  role: string,
  permissions: readonly Permission[],
  type: "read" | "write",
): (string | Uint8Array)[][] {
  // The root role has full access without explicit permissions.
  if (role === "root" && permissions.length === 0) return [["[, <open ended>"]];
  return permissions
    .filter((permission) => permission.type === type || permission.type === "readwrite")
    .map((permission) => {
      const { key, rangeEnd } = permission;
      if (rangeEnd.length === 0) return [key];
      const range = isOpenRange(permission)
        ? ["[", key, ", <open ended>"]
        : ["[", key, ", ", rangeEnd, ")"];
      const prefix = prefixOf(permission);
      return prefix === undefined ? range : [...range, " (prefix ", prefix, ")"];
    });
}

export function isOpenRange({ rangeEnd }: Permission): boolean {
  return isOpenEnded(rangeEnd);
}

export function isWholeKeyspace({ key, rangeEnd }: Permission): boolean {
  return isOpenEnded(rangeEnd) && (key.length === 0 || isOpenEnded(key));
}

/** Returns the prefix that the range covers exactly, or undefined if it is not a prefix range. */
export function prefixOf({ key, rangeEnd }: Permission): Uint8Array | undefined {
  const isPrefix = key.length > 0 && Buffer.compare(prefixEnd(key), rangeEnd) === 0;
  return isPrefix ? key : undefined;
}
