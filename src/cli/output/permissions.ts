// How a role's permissions read.

import type { Permission } from "../../client/auth.ts";
import { isOpenEnded, prefixEnd } from "../../client/kv/key-range.ts";

/** As etcdctl writes them, in parts because keys may be any bytes; `type` is what is listed. */
export function permissionLines(
  role: string,
  permissions: readonly Permission[],
  type: "read" | "write",
): (string | Uint8Array)[][] {
  // The role "root" may do everything without being told so.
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

/** The prefix that the range is all of; undefined when it is none. */
export function prefixOf({ key, rangeEnd }: Permission): Uint8Array | undefined {
  const isPrefix = key.length > 0 && Buffer.compare(prefixEnd(key), rangeEnd) === 0;
  return isPrefix ? key : undefined;
}
