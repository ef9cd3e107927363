// Parses files of NAME=value lines. foreman, Compose and systemd share the syntax but interpret
// values differently.

import type { Variables } from "./draft.ts";

export interface EnvDialect {
  /** Interprets an unquoted value, which extends to the end of its line. */
  readonly bare: (text: string, before: Variables) => string;
  /** Interprets a double-quoted value. Single-quoted values are always literal. */
  readonly quoted: (text: string, before: Variables) => string;
  /** Whether a backslash at the end of a line continues it on the next line. */
  readonly joinsLines?: boolean;
}

/** The dialect of foreman and of `--env-file`. */
export const plainDialect: EnvDialect = { bare: (text) => text, quoted: withoutEscapes };

const assignmentPattern =
  /^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=[ \t]*(?:'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"|(.*))/gm;

export function parseEnvFile(text: string, dialect: EnvDialect): Variables {
  const variables: Record<string, string> = Object.create(null);
  const lines = dialect.joinsLines ? text.replace(/(?<!\\)\\\n/g, "") : text;
  for (const [, name = "", single, double, bare = ""] of lines.matchAll(assignmentPattern)) {
    if (double === undefined) variables[name] = single ?? dialect.bare(bare.trimEnd(), variables);
    else variables[name] = dialect.quoted(double, variables);
  }
  return variables;
}

export function withoutEscapes(text: string): string {
  const controls: Variables = { n: "\n", r: "\r", t: "\t" };
  return text.replace(/\\([nrt"\\])/g, (_, letter: string) => controls[letter] ?? letter);
}
