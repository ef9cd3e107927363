// Checks the rows of users and roles on their way in: who opens the database afterwards takes them as they are.

import { Status, StatusError } from "../../../base/status.ts";
import { AuthKey, decodeRole, decodeUser, maxNameBytes } from "../../auth/auth-rows.ts";
import { type authTables, damagedRow, decodeNumber } from "./schema.ts";

/** Throws a StatusError for what can not be read, or not be kept. */
export function checkAuthRow(table: (typeof authTables)[number], key: Buffer, value: Buffer): void {
  if (key.length > maxNameBytes) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `The database file can not be taken over: a name in its bucket ${table} is longer than ${maxNameBytes} bytes. Remove that user or role in etcd first.`,
    );
  }
  if (table === "auth") {
    if (key.equals(AuthKey.revision)) decodeNumber(value, key.toString());
  } else if (nameIn(table, value) !== key.toString()) {
    throw damagedRow(`${table} ${key.toString().slice(0, 40)}`);
  }
}

/** undefined when the row is none. */
function nameIn(table: "authUsers" | "authRoles", value: Buffer): string | undefined {
  try {
    return table === "authUsers" ? decodeUser(value).name : decodeRole(value).name;
  } catch {
    return undefined;
  }
}
