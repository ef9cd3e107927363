// Files of NAME=value lines. foreman, Compose and systemd agree on their shape, and differ in what a value may hold.

import type { Variables } from "./draft.ts";

export interface EnvDialect {
  /** A value without quotes, to the end of its line. */
  readonly bare: (text: string, before: Variables) => string;
  /** What stands between double quotes. Between single ones all stays as it is. */
  readonly quoted: (text: string, before: Variables) => string;
  /** A backslash at the end of a line joins it with the next. */
  readonly joinsLines?: boolean;
}

/** foreman's, and that of `--env-file`. */
export const plainDialect: EnvDialect = { bare: (text) => text, quoted: withoutEscapes };

const ASSIGNMENT =
  /^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=[ \t]*(?:'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"|(.*))/gm;

export function parseEnvFile(text: string, dialect: EnvDialect): Variables {
  const variables: Record<string, string> = Object.create(null);
  const lines = dialect.joinsLines ? text.replace(/(?<!\\)\\\n/g, "") : text;
  for (const [, name = "", single, double, bare = ""] of lines.matchAll(ASSIGNMENT)) {
    if (double === undefined) variables[name] = single ?? dialect.bare(bare.trimEnd(), variables);
    else variables[name] = dialect.quoted(double, variables);
  }
  return variables;
}

export function withoutEscapes(text: string): string {
  const controls: Variables = { n: "\n", r: "\r", t: "\t" };
  return text.replace(/\\([nrt"\\])/g, (_, letter: string) => controls[letter] ?? letter);
}
