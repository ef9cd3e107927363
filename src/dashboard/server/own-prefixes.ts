// Determines which keys a user may read and write, so that the page can hide actions that would be
// denied. The store always lets users read their own account and roles.

import type { Permission } from "../../client/auth.ts";
import type { Client } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { OwnPrefixesView } from "../api.ts";

const maxRoles = 50;

/**
 * Returns the permissions of user `name`. `client` must be authenticated as that user or have the
 * root role.
 */
export async function readOwnPrefixes(client: Client, name: string): Promise<OwnPrefixesView> {
  const { roles } = await client.auth.userGet(name);
  if (roles.includes("root")) return { isRoot: true, prefixes: [""], writable: [{ from: "" }] };
  const found = await Promise.all(
    roles.slice(0, maxRoles).map((role) => client.auth.roleGet(role)),
  );
  const permissions = found.flatMap((role) => role.permissions);
  const writable =
    roles.length > maxRoles
      ? [{ from: "" }]
      : permissions.filter(({ type }) => type !== "read").map(rangeOf);
  const prefixes = permissions
    .filter(({ type }) => type !== "write")
    .map(({ key }) => keyText(key));
  return { prefixes: [...new Set(prefixes)].sort(), writable };
}

/**
 * Converts a permission to a hexadecimal range. An empty range end means the single key, and a zero
 * byte means all keys from `key` onward.
 */
function rangeOf({ key, rangeEnd }: Permission): OwnPrefixesView["writable"][number] {
  const [from, to] = [Buffer.from(key).toString("hex"), Buffer.from(rangeEnd).toString("hex")];
  return to === "00" ? { from } : { from, to: to || `${from}00` };
}
