// What scripts and environment files leave on a value: the carriage return of Windows, blanks, the quotes that Docker's
// --env-file keeps, letters lost with a code page. On the path of the data each of these names another, empty folder.

import { existsSync } from "node:fs";
import { ConfigError } from "../config-error.ts";

/** `source` names the flag or the variable. Throws ConfigError. */
export function meantValue(name: string, given: string, source: string): string {
  const line = given.replace(/\r+$/, "");
  // In a secret, blanks and quotes may be meant.
  const meant = /password|user|token$/.test(name) ? line : unquoted(line);
  const isGarbled = meant.includes("\uFFFD") && /^name$|-(dir|file)$/.test(name);
  if ((meant === given && !isGarbled) || namesData(name, given)) return given;
  if (!isGarbled) return meant;
  throw new ConfigError(`${source} is not UTF-8: ${JSON.stringify(meant)}`, {
    hint: "Save the file that sets it in the encoding UTF-8.",
  });
}

/** Whether a member's data lies where this value leads. Then it stays, however odd it looks. */
export function namesData(name: string, value: string): boolean {
  if (name === "name") return existsSync(`${value}.etcd`);
  return name.endsWith("-dir") && existsSync(value);
}

function unquoted(text: string): string {
  return text.trim().replace(/^(["'])([^"']*)\1$/, "$2");
}
