// Validates auth rows while a snapshot is imported. AuthStore later loads them without checking.

import { Status, StatusError } from "../../../base/status.ts";
import { AuthKey, decodeRole, decodeUser, maxNameBytes } from "../../auth/auth-rows.ts";
import { type authTables, damagedRow, decodeNumber } from "./schema.ts";

/** Throws a StatusError if the row cannot be decoded or its name is too long to store. */
export function checkAuthRow(table: (typeof authTables)[number], key: Buffer, value: Buffer): void {
  if (key.length > maxNameBytes) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `The database file cannot be imported: a name in its bucket ${table} is longer than ${maxNameBytes} bytes. Remove that user or role in etcd first.`,
    );
  }
  if (table === "auth") {
    if (key.equals(AuthKey.revision)) decodeNumber(value, key.toString());
  } else if (nameIn(table, value) !== key.toString()) {
    throw damagedRow(`${table} ${key.toString().slice(0, 40)}`);
  }
}

/** Returns the user or role name in a row, or undefined if the row cannot be decoded. */
function nameIn(table: "authUsers" | "authRoles", value: Buffer): string | undefined {
  try {
    return table === "authUsers" ? decodeUser(value).name : decodeRole(value).name;
  } catch {
    return undefined;
  }
}
