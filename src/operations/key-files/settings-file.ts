// Reads an application's own JSON, YAML or .env file as keys, and decides whether a file is such a
// settings file or an export. A damaged export is never read as settings.

import { EncodingError, parseTextFile } from "../../base/text/decode-text-file.ts";
import { noteEnvDifferences } from "../../scheduler/commands/import/env-differences.ts";
import {
  nameLines,
  noteSkippedLines,
  parseEnvFile,
  plainDialect,
} from "../../scheduler/commands/import/env-file.ts";
import { utf8ByteString } from "./byte-string.ts";
import { flattenSettings, type Setting } from "./flatten-settings.ts";
import { checkSyntax, FormatError } from "./json-list.ts";
import {
  ImportError,
  type KeyFile,
  NotAnExportError,
  parseKeyFile,
  sortedWithoutDuplicates,
} from "./key-file.ts";

export type SettingsFormat = "json" | "yaml" | "env";

/** The YAML parser can need several hundred times a file's size in memory. */
const maxSettingsBytes = 1024 * 1024;

/**
 * Reads settings in `format`. Without one, it reads an export under any name, and otherwise takes
 * the format from the name. Throws an ImportError.
 */
export function parseImportFile(bytes: Uint8Array, name: string, format?: SettingsFormat): KeyFile {
  if (format) return parseSettingsFile(bytes, name, format);
  try {
    return parseKeyFile(bytes, name);
  } catch (error) {
    const named = formatOfName(name);
    // Unlike JSON, the other formats have comments, which may be in any encoding.
    const mayBeInComment = named !== "json" && (error as Error).cause instanceof EncodingError;
    const isEmptySettings = named !== "json" && bytes.length === 0;
    if (!named || !(error instanceof NotAnExportError || mayBeInComment || isEmptySettings))
      throw error;
    return parseSettingsFile(bytes, name, named);
  }
}

function formatOfName(name: string): SettingsFormat | undefined {
  if (/\.json$/i.test(name)) return "json";
  if (/\.ya?ml$/i.test(name)) return "yaml";
  return /\.env(\.[^/\\]*)?$/i.test(name) ? "env" : undefined;
}

function parseSettingsFile(bytes: Uint8Array, name: string, format: SettingsFormat): KeyFile {
  try {
    if (bytes.length > maxSettingsBytes)
      throw new FormatError("a settings file may have at most 1 MiB, so divide it into several");
    const { settings, notes } = parseTextFile(bytes, name, (text) => parseText(text, format));
    if (settings.length === 0) throw new FormatError("it has no settings");
    const entries = settings.map(({ key, value, line }) => {
      if (/\p{Cs}/u.test(`${key} ${value}`))
        throw new FormatError(`line ${line} has an unpaired surrogate`);
      return { key: utf8ByteString(key), value: utf8ByteString(value), isLeased: false, line };
    });
    const warnings = notes.map((note) => `${name}: ${note}`);
    return { prefix: "", entries: sortedWithoutDuplicates(entries), warnings, isSettings: true };
  } catch (error) {
    if (error instanceof EncodingError) throw new ImportError(error.message);
    if (!(error instanceof FormatError)) throw error;
    throw new ImportError(
      `Cannot import ${name}: ${error.message}. It was read with --format ${format}. To store a whole file as one value, run \`portal put KEY < FILE\`.`,
    );
  }
}

function parseText(text: string, format: SettingsFormat): { settings: Setting[]; notes: string[] } {
  // The YAML parser would accept a mistake in JSON, such as a comment, as part of a name or value.
  if (format === "json") checkSyntax(text);
  if (format !== "env") {
    const settings = flattenSettings(text);
    return { settings, notes: noteNulls(settings) };
  }
  const skipped = noteSkippedLines(text);
  const variables = Object.entries(parseEnvFile(text, plainDialect));
  return {
    // The names are distinct and the text is well-formed, so no message needs their lines.
    settings: variables.map(([key, value]) => ({ key, value, line: 0 })),
    notes: [...(skipped ? [`ignored: ${skipped}`] : []), ...noteEnvDifferences(text)],
  };
}

function noteNulls(settings: readonly Setting[]): string[] {
  const lines = new Set(settings.filter(({ isNull }) => isNull).map(({ line }) => line));
  if (lines.size === 0) return [];
  return [
    `${nameLines([...lines])}: null is stored as its written text, because a value cannot be null. To leave a setting unset, remove it from the file and delete its key.`,
  ];
}
