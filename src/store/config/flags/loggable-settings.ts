// Prepares the settings and the command line for the startup log, with secrets masked.

import { type FlagName, type FlagTexts, flagNames, flags } from "./flag-table.ts";

export type LoggableSettings = Readonly<Record<string, unknown>>;

const mask = "********";

/** Flags whose whole value is a secret. */
const secretFlags: ReadonlySet<string> = new Set(["discovery-password"]);
/** Flags that may hold "user:password". */
const userFlags: ReadonlySet<string> = new Set(["discovery-user"]);
/** Values that are in effect regardless of what the user sets. */
const enforced: Readonly<Partial<Record<FlagName, string>>> = { "v2-deprecation": "write-only" };

/**
 * Returns the value of every flag, by name. Numbers, booleans and lists keep their type, and other
 * values are text.
 */
export function loggableSettings(texts: FlagTexts): LoggableSettings {
  const settings: Record<string, unknown> = {};
  for (const name of flagNames) {
    const { kind, defaultText } = flags[name];
    const text = enforced[name] ?? maskSecrets(name, texts.get(name) ?? defaultText);
    if (kind === "number" || kind === "boolean") settings[name] = flags[name].parse(text);
    else if (kind === "list" || kind === "urls")
      settings[name] = text === "" ? [] : text.split(",");
    else settings[name] = text;
  }
  return settings;
}

/** Returns the command-line arguments with every secret masked. */
export function loggableArguments(argv: readonly string[]): string[] {
  let pendingFlag: string | undefined;
  return argv.map((argument) => {
    if (pendingFlag !== undefined) {
      const name = pendingFlag;
      pendingFlag = undefined;
      return maskSecrets(name, argument);
    }
    const match = /^(--?)([^-=][^=]*)(=(.*))?$/s.exec(argument);
    if (!match) return argument;
    const [, dashes = "", name = "", assignment, value = ""] = match;
    if (!secretFlags.has(name) && !userFlags.has(name)) return argument;
    if (assignment === undefined) {
      pendingFlag = name;
      return argument;
    }
    return `${dashes}${name}=${maskSecrets(name, value)}`;
  });
}

function maskSecrets(name: string, text: string): string {
  if (secretFlags.has(name)) return text === "" ? "" : mask;
  if (!userFlags.has(name) || !text.includes(":")) return text;
  return `${text.slice(0, text.indexOf(":"))}:${mask}`;
}
