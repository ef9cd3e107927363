// Parses and validates a file of keys. It accepts the output of export-keys.ts, of `etcdctl get -w
// json` and of `consul kv export`. The command line and the dashboard's page both run this code, so
// it must not use Node's modules.

import { decodeTextFile } from "../../base/text/decode-text-file.ts";
import { type ByteString, displayText, excerpt, utf8ByteString } from "./byte-string.ts";
import { checkSyntax, FormatError, splitJsonList } from "./json-list.ts";

export const formatName = "portal-keys";
export const formatVersion = 1;
export const maxFileBytes = 256 * 1024 * 1024;
export const maxFileKeys = 1_000_000;

export interface FileEntry {
  readonly key: ByteString;
  readonly value: ByteString;
  /** Whether the key was attached to a lease when it was exported. */
  readonly isLeased: boolean;
  readonly line: number;
}

export interface KeyFile {
  /** The prefix that was exported, or "" if the format does not record it. */
  readonly prefix: ByteString;
  /** The entries in key order. Each key occurs once. */
  readonly entries: readonly FileEntry[];
  /** Sentences about information in the file that an import discards. */
  readonly warnings: readonly string[];
  /** True if the keys come from an application's settings instead of an export. */
  readonly isSettings?: boolean;
}

/** A file or a choice of prefixes that cannot be imported. Nothing has been written. */
export class ImportError extends Error {
  override readonly name = "ImportError";
}

/** The file has none of the marks of an export, so it may be valid in another format. */
export class NotAnExportError extends ImportError {}

type Fields = Readonly<Record<string, unknown>>;
type Entry = Omit<FileEntry, "line">;
type ReadEntries = (read: (fields: Fields) => Entry) => FileEntry[];

const entryFields = new Set(["key", "keyBase64", "value", "valueBase64", "leased"]);
const unknownFormat =
  "it was not written by `portal export`, `etcdctl get -w json` or `consul kv export`";

/** An export has one of these marks even if it is damaged elsewhere. */
const exportMarks = [
  /"format"\s*:\s*"portal-keys"/,
  /"header"\s*:\s*\{\s*"(cluster_id|member_id|revision|raft_term)"/,
  /"keys"\s*:\s*\[\s*\{\s*"key(Base64)?"/,
  /"kvs"\s*:\s*\[/,
  /^\s*\[(\s*\]|.*?"flags"\s*:)/s,
];

/** Throws an ImportError if a file of this size is too large. Call it before reading the file. */
export function checkFileSize(bytes: number, name: string): void {
  if (bytes <= maxFileBytes) return;
  throw new ImportError(
    `Cannot import ${name}: it is larger than ${maxFileBytes / 2 ** 20} MiB. Export longer prefixes separately, or use a snapshot.`,
  );
}

/** Parses a whole file. `name` is used in messages. Throws an ImportError. */
export function parseKeyFile(bytes: Uint8Array, name: string): KeyFile {
  checkFileSize(bytes.length, name);
  let text: string;
  try {
    text = decodeTextFile(bytes, name);
  } catch (error) {
    throw new ImportError((error as Error).message, { cause: error });
  }
  try {
    if (!/\S/.test(text)) throw new FormatError("it is empty");
    const file = parseText(text);
    // Settings with a section named "header" would otherwise pass for an empty reply from etcd.
    if (file.entries.length === 0 && !resemblesExport(text)) throw new FormatError(unknownFormat);
    return file;
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    const problem = `Cannot import ${name}: ${error.message}.`;
    const remedy = "Correct the file, or export the keys again.";
    if (!/\S/.test(text)) throw new ImportError(`${problem} ${remedy}`);
    const other =
      "If it holds plain settings, run `portal import` with --format json, yaml or env.";
    if (resemblesExport(text)) throw new ImportError(`${problem} ${remedy} ${other}`);
    throw new NotAnExportError(`${problem} ${other}`);
  }
}

function resemblesExport(text: string): boolean {
  return /^\s*[[{]/.test(text) && exportMarks.some((mark) => mark.test(text));
}

function parseText(text: string): KeyFile {
  const { envelope, items } = splitJsonList(text, maxFileKeys);
  const readEntries: ReadEntries = (read) =>
    sortedWithoutDuplicates(
      Array.from(items, ({ text, line }, index) => {
        try {
          const { key, value, isLeased } = read(JSON.parse(text));
          if (key === "") throw new FormatError("has an empty key");
          return { key, value, isLeased, line };
        } catch (error) {
          if (error instanceof SyntaxError) checkSyntax(text, line);
          if (!(error instanceof FormatError)) throw error;
          throw new FormatError(`entry ${index + 1}, on line ${line}, ${error.message}`);
        }
      }),
    );
  if (Array.isArray(envelope)) return consulFile(readEntries);
  const fields = envelope as Fields;
  const lists = Object.keys(fields).filter((name) => Array.isArray(fields[name]));
  if (fields.format === formatName) return portalFile(fields, lists, readEntries);
  if (typeof fields.header === "object" && lists.every((name) => name === "kvs")) {
    return etcdFile(fields, readEntries);
  }
  throw new FormatError(unknownFormat);
}

function portalFile(header: Fields, lists: readonly string[], readEntries: ReadEntries): KeyFile {
  if (header.version !== formatVersion) {
    throw new FormatError(`its "version" is not ${formatVersion}, so it may need a newer Portal`);
  }
  // A list that still has items was not the one that `splitJsonList` found.
  if (String(lists) !== "keys" || (header.keys as unknown[]).length > 0) {
    throw new FormatError('it must have exactly one list, named "keys"');
  }
  const entries = readEntries((fields) => {
    const unknown = Object.keys(fields).find((name) => !entryFields.has(name));
    if (unknown !== undefined) {
      throw new FormatError(`has the unknown field "${excerpt(utf8ByteString(unknown))}"`);
    }
    const { leased = false } = fields;
    if (typeof leased !== "boolean") throw new FormatError('needs true or false for "leased"');
    return { key: bytesField(fields, "key"), value: bytesField(fields, "value"), isLeased: leased };
  });
  try {
    const hasPrefix = "prefix" in header || "prefixBase64" in header;
    return { prefix: hasPrefix ? bytesField(header, "prefix") : "", entries, warnings: [] };
  } catch (error) {
    throw new FormatError(`its header ${(error as Error).message}`);
  }
}

function etcdFile(response: Fields, readEntries: ReadEntries): KeyFile {
  // etcd omits empty fields, including an empty value.
  const entries = readEntries((fields) => ({
    key: base64Field(fields, "key"),
    value: fields.value === undefined ? "" : base64Field(fields, "value"),
    isLeased: Number(fields.lease ?? 0) !== 0,
  }));
  if (response.more === true || (entries.length === 0 && Number(response.count ?? 0) > 0)) {
    throw new FormatError("it lacks keys, because it was written with --limit or --count-only");
  }
  // Importing such a file would erase the values of existing keys.
  if (entries.length > 0 && entries.every(({ value }) => value === "")) {
    throw new FormatError("it has no values, probably because it was written with --keys-only");
  }
  return { prefix: "", entries, warnings: [] };
}

function consulFile(readEntries: ReadEntries): KeyFile {
  let hasFlags = false;
  const entries = readEntries((fields) => {
    // Without this check, plain text in a handwritten list could be mistaken for base64.
    if (typeof fields.flags !== "number") {
      throw new FormatError(`has no "flags", so ${unknownFormat}`);
    }
    hasFlags ||= fields.flags !== 0;
    return { key: textField(fields, "key"), value: base64Field(fields, "value"), isLeased: false };
  });
  const warnings = hasFlags ? ["Some keys have Consul flags, which are not imported."] : [];
  return { prefix: "", entries, warnings };
}

/** Reads bytes that are given either as text in `name` or as base64 in `nameBase64`. */
function bytesField(fields: Fields, name: string): ByteString {
  const base64Name = `${name}Base64`;
  if (fields[base64Name] === undefined) return textField(fields, name);
  if (fields[name] === undefined) return base64Field(fields, base64Name);
  throw new FormatError(`has both "${name}" and "${base64Name}"`);
}

function textField(fields: Fields, name: string): ByteString {
  const text = stringField(fields, name);
  if (/\p{Cs}/u.test(text)) throw new FormatError(`has an unpaired surrogate in "${name}"`);
  return utf8ByteString(text);
}

function base64Field(fields: Fields, name: string): ByteString {
  const text = stringField(fields, name);
  if (text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text)) return atob(text);
  throw new FormatError(`has invalid base64 in "${name}"`);
}

function stringField(fields: Fields, name: string): string {
  const text = fields[name];
  if (typeof text === "string") return text;
  throw new FormatError(text === undefined ? `has no "${name}"` : `needs a string for "${name}"`);
}

/** Sorts the entries in place. Throws a FormatError if a key occurs twice. */
export function sortedWithoutDuplicates(entries: FileEntry[]): FileEntry[] {
  entries.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
  for (let at = 1; at < entries.length; at++) {
    const [first, second] = [entries[at - 1] as FileEntry, entries[at] as FileEntry];
    if (first.key !== second.key) continue;
    const place =
      first.line === second.line ? `line ${first.line}` : `lines ${first.line} and ${second.line}`;
    throw new FormatError(
      `the key "${displayText(first.key.slice(0, 500))}" occurs twice, on ${place}`,
    );
  }
  return entries;
}
