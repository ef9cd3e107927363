// Parses files of NAME=value lines. foreman and Compose use dialects of the dotenv format, and
// systemd has a format of its own.

import { lineCounter } from "../../../base/text/decode-text-file.ts";
import { atPosition, type Variables } from "./draft.ts";

export interface EnvDialect {
  /** Interprets an unquoted value, from which the comment has been removed. */
  readonly bare: (text: string, before: Variables) => string;
  /** Interprets a double-quoted value. Single-quoted values are always literal. */
  readonly quoted: (text: string, before: Variables) => string;
  /** Returns the value for a line that has only a name. By default, the line is skipped. */
  readonly inherited?: (name: string) => string | undefined;
}

/** One assignment as it is written. A line that has only a name has none of the three values. */
export interface EnvLine {
  readonly number: number;
  readonly name: string;
  /** The text between single quotes. */
  readonly single: string | undefined;
  /** The text between double quotes, with its escapes. */
  readonly double: string | undefined;
  /** The rest of the line, with its comment, if the value is not properly quoted. */
  readonly rest: string | undefined;
}

/** The dialect of foreman and of `--env-file`. */
export const plainDialect: EnvDialect = {
  bare: (text) => text,
  quoted: (text) => withoutEscapes(text, "$"),
};

const doubleQuoted = String.raw`"([^"\\]*(?:\\[\s\S][^"\\]*)*)"`;
const namePattern = String.raw`^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*`;
/** A quoted value may span lines, and only a comment may follow it. */
const quotedValue = String.raw`[ \t]*(?:'([^']*)'|${doubleQuoted})[ \t]*(?:#[^\n]*)?`;
const dotenvPattern = new RegExp(
  String.raw`${namePattern}(?:(?:=|:(?=[ \t]))(?:${quotedValue}|([^\n]*)))?(?![^\n])`,
  "gm",
);

const maxLinesNamed = 10;

/** A `#` starts a comment if it follows whitespace or a closing quote. Errors name `path`. */
export function parseEnvFile(text: string, dialect: EnvDialect, path?: string): Variables {
  const variables: Record<string, string> = Object.create(null);
  for (const { number, name, single, double, rest } of envLines(text)) {
    let value = single;
    atPosition(path && `line ${number} of ${path}`, () => {
      if (double !== undefined) value = dialect.quoted(double, variables);
      else if (rest !== undefined) value = parseRest(rest, dialect, variables);
    });
    value ??= dialect.inherited?.(name);
    if (value !== undefined) variables[name] = value;
  }
  return variables;
}

export function* envLines(text: string): Generator<EnvLine, void> {
  const lineAt = lineCounter(text);
  for (const match of text.matchAll(dotenvPattern)) {
    const [, name = "", single, double, rest] = match;
    yield { number: lineAt(match.index), name, single, double, rest };
  }
}

/**
 * Returns a note about the lines that `parseEnvFile` skips in the dialect, if there are any.
 * The note does not quote them, because they may contain secrets.
 */
export function noteSkippedLines(text: string, dialect = plainDialect): string | undefined {
  const rest = text.replace(dotenvPattern, (all, _name, single, double, bare) =>
    (single ?? double ?? bare) === undefined && !dialect.inherited
      ? all
      : all.replace(/[^\n]+/g, ""),
  );
  const numbers = rest.split("\n").flatMap((line, at) => (/^\s*(#|$)/.test(line) ? [] : at + 1));
  return numbers.length === 0 ? undefined : `${nameLines(numbers)} (expected NAME=value)`;
}

/** Returns a text such as "lines 1, 3", which names only the first lines of a long list. */
export function nameLines(lines: readonly (number | string)[]): string {
  const more = lines.length > maxLinesNamed ? ` and ${lines.length - maxLinesNamed} more` : "";
  return `${lines.length === 1 ? "line" : "lines"} ${lines.slice(0, maxLinesNamed).join(", ")}${more}`;
}

export function withoutComment(rest: string): string {
  return rest.replace(/[ \t]#.*/s, "").trim();
}

function parseRest(rest: string, dialect: EnvDialect, before: Variables): string {
  const text = withoutComment(rest);
  // Quotes around the whole value are removed even if it contains more of them, as JSON does.
  const [, quote, inner = ""] = /^(["'])(.*)\1$/s.exec(text) ?? [];
  if (quote === undefined) return dialect.bare(text, before);
  return quote === "'" ? inner.replaceAll("\\'", "'") : dialect.quoted(inner, before);
}

/** Resolves the escapes of a double-quoted value. `\$` becomes `dollar`. */
export function withoutEscapes(text: string, dollar: string): string {
  const meanings: Variables = { n: "\n", r: "\r", t: "\t", $: dollar };
  return text.replace(/\\([nrt"\\$])/g, (_, letter: string) => meanings[letter] ?? letter);
}

const quotedPart = new RegExp(String.raw`[ \t]*(?:'([^']*)'|${doubleQuoted})`, "y");
const barePart = /[^\\\n]*(?:\\[\s\S][^\\\n]*)*/y;

/**
 * Parses an EnvironmentFile as systemd.exec(5) describes it. Only whole lines can be comments, and
 * quotes count only at the start of a value or after other quotes.
 */
export function parseSystemdEnvFile(text: string): Variables {
  const variables: Record<string, string> = Object.create(null);
  const start = /^[ \t]*([^\s#;=][^=\n]*)=/gm;
  for (let line = start.exec(text); line; line = start.exec(text)) {
    let value = "";
    const take = (pattern: RegExp) => {
      pattern.lastIndex = start.lastIndex;
      const part = pattern.exec(text);
      if (part) start.lastIndex = pattern.lastIndex;
      return part;
    };
    for (let part = take(quotedPart); part; part = take(quotedPart)) {
      value += part[1] ?? part[2]?.replace(/\\(?:\n|(["\\`$]))/g, "$1");
    }
    const bare = take(barePart)?.[0].trim() ?? "";
    variables[line[1]?.trimEnd() ?? ""] = value + bare.replace(/\\(?:\n|$|(.))/gs, "$1");
  }
  return variables;
}
