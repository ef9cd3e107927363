// Reads the files for an import: the one that the user named, and any that it refers to.

import { closeSync, openSync, readdirSync, readSync, statSync } from "node:fs";
import { join, parse, sep } from "node:path";
import { parseTextFile } from "../../../base/text/decode-text-file.ts";
import { ImportError } from "./draft.ts";

export const maxFileBytes = 4 * 1024 * 1024;

/**
 * Reads a file, or returns undefined if it does not exist. Pipes and devices report no size, so the
 * limit is enforced while reading.
 */
export function readBytes(path: string): Buffer | undefined {
  const bytes = readUpTo(maxFileBytes + 1, path);
  if (!bytes || bytes.length <= maxFileBytes) return bytes;
  throw new ImportError(`${path} is larger than 4 MiB`, path);
}

export function readFileStart(path: string, bytes = 256): string {
  return readUpTo(bytes, path)?.toString("latin1") ?? "";
}

function readUpTo(maxBytes: number, path: string): Buffer | undefined {
  const bytes = Buffer.allocUnsafe(maxBytes);
  let length = 0;
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    for (let count = 1; count > 0 && length < bytes.length; length += count) {
      count = readSync(file, bytes, length, bytes.length - length, null);
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw new ImportError(`cannot read ${path}: ${(error as Error).message}`, path);
  } finally {
    if (file !== undefined) closeSync(file);
  }
  return bytes.subarray(0, length);
}

/**
 * Reads a text file. Comment lines may use any encoding, but other invalid text causes an
 * EncodingError.
 */
export function readText(path: string): string | undefined {
  const bytes = readBytes(path);
  return (
    bytes && parseTextFile(bytes, path, (text) => text.replace(/^[ \t]*[#;].*\uFFFD.*/gm, "#"))
  );
}

/** Reads an implicit .env file. A Python virtual environment is often a directory of that name. */
export function readDotEnv(path: string): string | undefined {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ? undefined : readText(path);
}

/** Expands an absolute glob pattern with `*`, `?` and `[...]` to a sorted list of paths. */
export function matchFiles(pattern: string): string[] {
  const { root } = parse(pattern);
  let paths = [root];
  for (const part of pattern.slice(root.length).replaceAll(sep, "/").split("/")) {
    const isPattern = /[*?[]/.test(part);
    paths = paths.flatMap((folder) =>
      (isPattern ? matchingNames(part, folder) : [part]).map((name) => join(folder, name)),
    );
  }
  return paths;
}

function matchingNames(pattern: string, folder: string): string[] {
  const source = pattern.replace(/\[!?[\w.-]+\]|\*+|\W/g, (token) => {
    if (token.startsWith("*")) return ".*";
    if (token === "?") return ".";
    return token.length > 1 ? token.replace("!", "^") : `\\${token}`;
  });
  try {
    const like = new RegExp(`^${pattern.startsWith(".") ? "" : "(?!\\.)"}${source}$`);
    return readdirSync(folder)
      .filter((name) => like.test(name))
      .sort();
  } catch {
    // An unreadable directory has no matches, as in a shell.
    return [];
  }
}
