// Prepares the settings and the command line for the startup log, with secrets masked.

import type { FlagTexts } from "../sources/arguments.ts";
import { type FlagName, flagNames, flags } from "./flag-table.ts";

export type SettingFacts = Readonly<Record<string, unknown>>;

const hidden = "********";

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
export function settingFacts(texts: FlagTexts): SettingFacts {
  const facts: Record<string, unknown> = {};
  for (const name of flagNames) {
    const { kind, defaultText } = flags[name];
    const text = enforced[name] ?? withoutSecrets(name, texts.get(name) ?? defaultText);
    if (kind === "number" || kind === "boolean") facts[name] = flags[name].parse(text);
    else if (kind === "list" || kind === "urls") facts[name] = text === "" ? [] : text.split(",");
    else facts[name] = text;
  }
  return facts;
}

/** Returns the command-line arguments with every secret masked. */
export function loggableArguments(argv: readonly string[]): string[] {
  let nextIsOf: string | undefined;
  return argv.map((argument) => {
    if (nextIsOf !== undefined) {
      const name = nextIsOf;
      nextIsOf = undefined;
      return withoutSecrets(name, argument);
    }
    const match = /^(--?)([^-=][^=]*)(=(.*))?$/s.exec(argument);
    if (!match) return argument;
    const [, dashes = "", name = "", assignment, value = ""] = match;
    if (!secretFlags.has(name) && !userFlags.has(name)) return argument;
    if (assignment === undefined) {
      nextIsOf = name;
      return argument;
    }
    return `${dashes}${name}=${withoutSecrets(name, value)}`;
  });
}

function withoutSecrets(name: string, text: string): string {
  if (secretFlags.has(name)) return text === "" ? "" : hidden;
  if (!userFlags.has(name) || !text.includes(":")) return text;
  return `${text.slice(0, text.indexOf(":"))}:${hidden}`;
}
