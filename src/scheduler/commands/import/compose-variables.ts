// Interpolates variables in Compose files and their env files. Supports `$NAME`, the braced forms,
// which may be nested, and the `$$` escape.

import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { atPosition, ImportError, type Positions, type Source, type Variables } from "./draft.ts";
import { noteComposeDifferences } from "./env-differences.ts";
import { type EnvDialect, noteSkippedLines, parseEnvFile, withoutEscapes } from "./env-file.ts";
import { maxFileBytes, readDotEnv, readText } from "./files.ts";

const maxDepth = 32;

export class ComposeVariables {
  /** Names of the variables that were referenced but not set. */
  readonly missing = new Set<string>();
  /** Notes on the lines of env files that Compose would read differently. */
  readonly notes = new Set<string>();
  /** The positions of the Compose file's values. `interpolate` adds those of its results. */
  readonly positions: Positions = new Map();
  readonly #values: Map<string, string | undefined>;

  /** Variables in `env` take precedence over those in `envFile`. */
  constructor(env: Source["env"], envFile: string) {
    this.#values = new Map(Object.entries(env));
    for (const [name, value] of Object.entries(this.#parse(readDotEnv(envFile) ?? "", envFile))) {
      this.#values.set(name, this.get(name) ?? value);
    }
  }

  get(name: string): string | undefined {
    return this.#values.get(name);
  }

  /** The values of a raw file are taken literally, including quotes and comments. */
  readFile(path: string, isRaw = false): Variables | undefined {
    const text = readText(path);
    if (text === undefined) return undefined;
    if (isRaw) {
      const lines = text.matchAll(/^[ \t]*([^\s#=]+)=(.*)/gm);
      return Object.fromEntries(Array.from(lines, ([, name, value]) => [name, value]));
    }
    return this.#parse(text, path);
  }

  #parse(text: string, path: string): Variables {
    const dialect: EnvDialect = {
      bare: (value, before) => this.#interpolateText(value, before),
      quoted: (value, before) => this.#interpolateText(withoutEscapes(value, "$$"), before),
      inherited: (name) => this.get(name),
    };
    const skipped = noteSkippedLines(text, dialect);
    if (skipped) this.notes.add(`ignored in ${path}: ${skipped}`);
    for (const note of noteComposeDifferences(text)) this.notes.add(`${path}: ${note}`);
    return parseEnvFile(text, dialect, path);
  }

  /** Interpolates variables in all nested values. Keys are left unchanged. */
  interpolate(value: unknown): unknown {
    if (typeof value === "string") {
      const position = this.positions.get(value);
      const result = atPosition(position, () => this.#interpolateText(value));
      if (position) this.positions.set(result, position);
      return result;
    }
    if (Array.isArray(value)) return value.map((item) => this.interpolate(item));
    if (!isRecord(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, it]) => [key, this.interpolate(it)]),
    );
  }

  #interpolateText(text: string, before?: Variables): string {
    const start = /\$(?:\$|([A-Za-z_]\w*)|\{)/g;
    let filled = "";
    let from = 0;
    for (let found = start.exec(text); found; found = start.exec(text)) {
      let inner = found[1];
      if (found[0] === "${") {
        inner = text.slice(start.lastIndex, closingBrace(text, start.lastIndex));
        start.lastIndex += inner.length + 1;
      }
      filled +=
        text.slice(from, found.index) +
        (inner === undefined ? "$" : this.#resolveReference(inner, before));
      if (filled.length > maxFileBytes)
        throw new ImportError("a value exceeds 4 MiB after variable substitution");
      from = start.lastIndex;
    }
    return filled + text.slice(from);
  }

  #resolveReference(inner: string, before?: Variables): string {
    const [, name, colon, sign, rest = ""] = /^(\w+)(?:(:?)([-+?])(.*))?$/s.exec(inner) ?? [];
    if (name === undefined)
      throw new ImportError(`\${${inner}} is not a valid Compose variable reference`);
    const value = this.get(name) ?? before?.[name];
    const isSet = value !== undefined && !(colon && value === "");
    if (sign === "+") return isSet ? this.#interpolateText(rest, before) : "";
    if (isSet) return value;
    if (sign === "-") return this.#interpolateText(rest, before);
    if (sign === "?")
      throw new ImportError(`the variable ${name} is required${rest && `: ${rest}`}`);
    this.missing.add(name);
    return "";
  }
}

function closingBrace(text: string, from: number): number {
  for (let at = from, depth = 1; at < text.length && depth < maxDepth; at++) {
    if (text[at] === "{") depth++;
    else if (text[at] === "}" && --depth === 0) return at;
  }
  throw new ImportError("a variable reference has no closing brace");
}
