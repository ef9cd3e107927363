// Which keys a person may read and write, for a page that offers nothing that would be refused. Users may always
// look at themselves and their own roles.

import type { Permission } from "../../client/auth.ts";
import type { Client } from "../../client/index.ts";
import type { OwnPrefixesView } from "../api.ts";
import { keyText } from "../key-text.ts";

const maxRoles = 50;

/** Of the user that `client` acts as, whose name is `name`; of anybody else only for the root role. */
export async function readOwnPrefixes(client: Client, name: string): Promise<OwnPrefixesView> {
  const { roles } = await client.auth.userGet(name);
  if (roles.includes("root")) return { prefixes: [""], writable: [{ from: "" }] };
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

/** No end means the key alone; a zero byte as the end, all keys from there on. */
function rangeOf({ key, rangeEnd }: Permission): OwnPrefixesView["writable"][number] {
  const [from, to] = [Buffer.from(key).toString("hex"), Buffer.from(rangeEnd).toString("hex")];
  return to === "00" ? { from } : { from, to: to || `${from}00` };
}
