// Cleans up what scripts and environment files leave on a value: Windows carriage returns,
// whitespace, and the quotes that Docker's --env-file keeps. It also detects characters lost to a
// wrong encoding. In a data path, any of these would silently select a different, empty directory.

import { existsSync } from "node:fs";
import { ConfigError } from "../config-error.ts";

/**
 * Returns the cleaned value. Throws a ConfigError, which names `source`, if a name or path is not
 * valid UTF-8.
 */
export function meantValue(name: string, given: string, source: string): string {
  const line = given.replace(/\r+$/, "");
  // Whitespace and quotes may be part of a secret.
  const meant = /password|user|token$/.test(name) ? line : unquoted(line);
  const isGarbled = meant.includes("\uFFFD") && /^name$|-(dir|file)$/.test(name);
  if ((meant === given && !isGarbled) || namesData(name, given)) return given;
  if (!isGarbled) return meant;
  throw new ConfigError(`${source} is not UTF-8: ${JSON.stringify(meant)}`, {
    hint: "Save the file that sets it as UTF-8.",
  });
}

/**
 * Returns whether the value selects a directory that already exists. Such a value is kept
 * unchanged, however odd it looks.
 */
export function namesData(name: string, value: string): boolean {
  if (name === "name") return existsSync(`${value}.etcd`);
  return name.endsWith("-dir") && existsSync(value);
}

function unquoted(text: string): string {
  return text.trim().replace(/^(["'])([^"']*)\1$/, "$2");
}
