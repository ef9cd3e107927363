// The views of users, roles and the authentication status.

import type { AuthStatus, Permission, RolePermissions, UserRoles } from "../../client/auth.ts";
import { isOpenEnded, prefixEnd } from "../../client/kv/key-range.ts";
import type { ResponseHeader } from "../../client/kv/results.ts";
import { goQuote } from "../text/go-quote.ts";
import { omitEmpty } from "./go-json.ts";
import {
  cellText,
  fieldLines,
  headerFields,
  lines,
  type Output,
  responseJson,
  type Style,
  type View,
} from "./view.ts";

/** etcdctl's JSON has the numeric values of this enum instead of its names. */
const permissionNumbers = { read: 0, write: 1, readwrite: 2 };

export function authStatusView({ header, enabled, authRevision }: AuthStatus): View {
  return {
    simple: () => `Authentication Status: ${enabled}\nAuthRevision: ${authRevision}\n`,
    json: () => responseJson(header, { enabled, authRevision }),
    fields: (style) =>
      headerFields(header, style, { Enabled: enabled, AuthRevision: authRevision }),
    table({ colors, draw }) {
      const state = enabled ? colors.green("enabled") : colors.yellow("disabled");
      return draw(["AUTHENTICATION", "AUTH REVISION"], [[state, authRevision]], 1);
    },
  };
}

export function nameListView(
  header: ResponseHeader,
  kind: "User" | "Role",
  names: readonly string[],
): View {
  const rows = names.map((name) => [name]);
  return {
    simple: () => lines(names),
    json: () => responseJson(header, { [`${kind.toLowerCase()}s`]: names }),
    fields: (style) => headerFields(header, style) + namesField(`${kind}s`, names),
    table: ({ draw }) => draw([kind.toUpperCase()], rows),
  };
}

export function userRolesView(name: string, { header, roles }: UserRoles): View {
  return {
    simple: () => lines([`User: ${name}`, ["Roles:", ...roles].join(" ")]),
    json: () => responseJson(header, { roles }),
    fields: (style) =>
      headerFields(header, style, { User: goQuote(name) }) + namesField("Roles", roles),
    table: ({ draw }) => draw(["USER", "ROLES"], [[name, roles.join("\n")]]),
  };
}

export function rolePermissionsView(name: string, { header, permissions }: RolePermissions): View {
  // The root role has full access without explicit permissions.
  const hasFullAccess = name === "root" && permissions.length === 0;
  const allowing = (access: "read" | "write") => {
    if (hasFullAccess) return ["\t[, <open ended>"];
    return permissions.filter(({ type }) => type === access || type === "readwrite").map(rangeLine);
  };
  return {
    simple: () =>
      lines([`Role ${name}`, "KV Read:", ...allowing("read"), "KV Write:", ...allowing("write")]),
    json() {
      const perm = permissions.map(({ type, key, rangeEnd }) =>
        omitEmpty({ permType: permissionNumbers[type], key, range_end: rangeEnd }),
      );
      return responseJson(header, { perm });
    },
    fields(style) {
      const all = permissions.map(({ type, key, rangeEnd }) =>
        fieldLines({
          PermType: ` ${type.toUpperCase()}`,
          Key: goQuote(key),
          RangeEnd: goQuote(rangeEnd),
        }),
      );
      return headerFields(header, style) + all.join("");
    },
    table(style) {
      const rows = permissions.map((one) => [name, one.type, rangeCell(one, style)]);
      if (rows.length === 0) rows.push([name, hasFullAccess ? "readwrite" : "none", ""]);
      return style.draw(["ROLE", "PERMISSION", "KEYS"], rows);
    },
  };
}

function namesField(title: string, names: readonly string[]): string {
  return `"${title}" :${names.map((name) => ` ${goQuote(name)}`).join("")}\n`;
}

function rangeLine({ key, rangeEnd }: Permission): Output[] {
  if (rangeEnd.length === 0) return ["\t", key];
  const range = ["\t[", key, ", ", ...(isOpenEnded(rangeEnd) ? ["<open ended>"] : [rangeEnd, ")"])];
  return isPrefix(key, rangeEnd) ? [...range, " (prefix ", key, ")"] : range;
}

function rangeCell({ key, rangeEnd }: Permission, style: Style): string {
  const [from, to] = [cellText(key, style), cellText(rangeEnd, style)];
  if (rangeEnd.length === 0) return from;
  if (isOpenEnded(rangeEnd) && (key.length === 0 || isOpenEnded(key))) return "all keys";
  if (isPrefix(key, rangeEnd)) return `prefix ${from}`;
  return isOpenEnded(rangeEnd) ? `from ${from}` : `from ${from} to before ${to}`;
}

function isPrefix(key: Uint8Array, rangeEnd: Uint8Array): boolean {
  return key.length > 0 && Buffer.compare(prefixEnd(key), rangeEnd) === 0;
}
