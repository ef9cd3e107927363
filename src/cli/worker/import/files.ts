// The files that an import reads: the one that was named, and those that it names in turn.

import { closeSync, openSync, readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import { parseTextFile } from "../../../base/text/decode-text-file.ts";
import { ImportError } from "./draft.ts";

export const maxFileBytes = 4 * 1024 * 1024;

/** Undefined when there is no such file. Pipes and devices tell no size, so the limit is found by reading. */
export function readBytes(path: string): Uint8Array | undefined {
  const bytes = readUpTo(maxFileBytes + 1, path);
  if (!bytes || bytes.length <= maxFileBytes) return bytes;
  throw new ImportError(`${path} is longer than 4 MiB`, path);
}

export function beginningOf(path: string): string {
  return readUpTo(256, path)?.toString("latin1") ?? "";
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

/** Lines of comment may be in any code page. Throws EncodingError. */
export function readText(path: string): string | undefined {
  const bytes = readBytes(path);
  return (
    bytes && parseTextFile(bytes, path, (text) => text.replace(/^[ \t]*[#;].*\uFFFD.*/gm, "#"))
  );
}

/** The paths that an absolute pattern with `*`, `?` and `[...]` stands for, sorted. */
export function matchFiles(pattern: string): string[] {
  let paths = ["/"];
  for (const part of pattern.split("/")) {
    const isPattern = /[*?[]/.test(part);
    paths = paths.flatMap((folder) =>
      (isPattern ? namesLike(part, folder) : [part]).map((name) => join(folder, name)),
    );
  }
  return paths;
}

function namesLike(pattern: string, folder: string): string[] {
  const source = pattern.replace(/\[!?[\w.-]+\]|\*+|\W/g, (piece) => {
    if (piece.startsWith("*")) return ".*";
    if (piece === "?") return ".";
    return piece.length > 1 ? piece.replace("!", "^") : `\\${piece}`;
  });
  try {
    const like = new RegExp(`^${pattern.startsWith(".") ? "" : "(?!\\.)"}${source}$`);
    return readdirSync(folder)
      .filter((name) => like.test(name))
      .sort();
  } catch {
    // As in a shell: what can not be listed has no matches.
    return [];
  }
}
