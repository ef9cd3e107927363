// Cleans up what scripts and environment files leave on a value: Windows carriage returns,
// whitespace, and the quotes that Docker's --env-file keeps. It also detects characters lost to a
// wrong encoding. In a data path, any of these would silently select a different, empty directory.

import { existsSync } from "node:fs";
import { ConfigError } from "../config-error.ts";

/**
 * Returns the cleaned value. Throws a ConfigError, which names `source`, if a name or path is not
 * valid UTF-8.
 */
export function normalizeFlagValue(name: string, raw: string, source: string): string {
  const line = raw.replace(/\r+$/, "");
  // Whitespace and quotes may be part of a secret.
  const normalized = /password|user|token$/.test(name) ? line : unquoted(line);
  const isGarbled = normalized.includes("\uFFFD") && /^name$|-(dir|file)$/.test(name);
  if ((normalized === raw && !isGarbled) || pointsToExistingData(name, raw)) return raw;
  if (!isGarbled) return normalized;
  throw new ConfigError(`${source} is not UTF-8: ${JSON.stringify(normalized)}`, {
    hint: "Save the file that sets it as UTF-8.",
  });
}

/**
 * Returns whether the value selects a directory that already exists. Such a value is kept
 * unchanged, however odd it looks.
 */
export function pointsToExistingData(name: string, value: string): boolean {
  if (name === "name") return existsSync(`${value}.etcd`);
  return name.endsWith("-dir") && existsSync(value);
}

function unquoted(text: string): string {
  return text.trim().replace(/^(["'])([^"']*)\1$/, "$2");
}
