// The limits of an archive, and the rules that keep its entries inside its directory.
//
// Invariant: no entry is written outside the directory, and no symbolic link resolves outside it.
//
// - A path is relative and has no ".." segment.
// - Every ancestor of an entry is a real directory, never a link.
// - A link's target is relative, has ".." only at its start, and has no more of them than the link
//   has ancestors. Those steps therefore climb through real directories and stay inside. All later
//   steps descend, possibly through other links, which stay inside by the same argument.
//
// A target such as "a/../b" is rejected even if it is harmless, because its meaning depends on
// whether "a" is a link. Resolving it here would have to reproduce how each file system compares
// names.

import { platform } from "../platform/platform.ts";

export interface ArchiveLimits {
  /** Maximum size of the uncompressed tar stream. */
  readonly maxUnpackedBytes: number;
  /** Maximum number of files, directories and links. */
  readonly maxEntries: number;
}

export type ArchiveEntry =
  | { readonly type: "directory"; readonly path: string }
  | { readonly type: "file"; readonly path: string; readonly isExecutable: boolean }
  /** A hard link's target is the path of an earlier file. A symbolic link's is relative to the link. */
  | { readonly type: "symlink" | "hard-link"; readonly path: string; readonly target: string };

/**
 * The archive itself is unusable, so another attempt would fail too. The message is a clause that
 * the caller completes, such as "it is damaged (...)".
 */
export class ArchiveError extends Error {
  override readonly name = "ArchiveError";
}

const maxPathBytes = 1_024;
const maxNameBytes = 255;
/** On Windows, a backslash separates names and a colon selects a drive or a stream. */
const forbidden = platform.forbiddenInNames;

/** Validates the entries of one archive, in order. */
export class ArchiveRules {
  readonly #maxEntries: number;
  readonly #types = new Map<string, ArchiveEntry["type"]>([["", "directory"]]);

  constructor({ maxEntries }: ArchiveLimits) {
    this.#maxEntries = maxEntries;
  }

  /**
   * Returns the entries to create, with normalized paths: any missing ancestors, and then the entry
   * itself unless it is a known directory. Throws an ArchiveError if the entry breaks a rule.
   */
  admit(entry: ArchiveEntry): ArchiveEntry[] {
    const names = namesInside(entry.path);
    const path = names.join("/");
    const admitted: ArchiveEntry[] = [];
    if (entry.type === "symlink") checkSymlink(path, entry.target, names.length - 1);
    const target = entry.type === "hard-link" ? this.#linkedFile(path, entry.target) : undefined;
    let ancestor = "";
    for (const name of names.slice(0, -1)) {
      ancestor = ancestor === "" ? name : `${ancestor}/${name}`;
      const type = this.#types.get(ancestor);
      if (type === undefined) admitted.push(this.#add({ type: "directory", path: ancestor }));
      else if (type !== "directory") {
        throw new ArchiveError(`${quote(path)} is below ${quote(ancestor)}, which is a ${type}`);
      }
    }
    const known = this.#types.get(path);
    if (known === "directory" && entry.type === "directory") return admitted;
    if (known !== undefined) throw new ArchiveError(`it contains ${quote(entry.path)} twice`);
    return [...admitted, this.#add({ ...entry, path, ...(target && { target }) })];
  }

  #linkedFile(path: string, target: string): string {
    const file = namesInside(target).join("/");
    if (this.#types.get(file) === "file") return file;
    throw new ArchiveError(
      `the hard link ${quote(path)} points to ${quote(target)}, which is not one of its files`,
    );
  }

  #add(entry: ArchiveEntry): ArchiveEntry {
    if (this.#types.size > this.#maxEntries) {
      throw new ArchiveError(`it has more than ${this.#maxEntries} files, directories and links`);
    }
    this.#types.set(entry.path, entry.type);
    return entry;
  }
}

export function tooLarge(when: "packed" | "unpacked", maxBytes: number): ArchiveError {
  const limit = maxBytes < 2 ** 20 ? `${maxBytes} bytes` : `${maxBytes / 2 ** 20} MiB`;
  return new ArchiveError(`it is larger than ${limit} when ${when}`);
}

/** Quotes a name for a message, with control characters escaped. */
export function quote(name: string): string {
  const shown = JSON.stringify(name.length > 200 ? `${name.slice(0, 200)}...` : name);
  return shown.replace(/\p{Cc}/gu, "?");
}

function namesInside(path: string): string[] {
  const names = namesOf(path);
  if (path.startsWith("/") || names.includes("..")) {
    throw new ArchiveError(`the path ${quote(path)} leads outside its directory`);
  }
  return names;
}

function namesOf(path: string): string[] {
  const tooLong = (what: string, limit: number) =>
    new ArchiveError(`the ${what} ${quote(path)} is longer than ${limit} bytes`);
  if (Buffer.byteLength(path) > maxPathBytes) throw tooLong("path", maxPathBytes);
  if (forbidden.test(path)) throw new ArchiveError(`${quote(path)} is not a valid path`);
  const names = path.split("/").filter((name) => name !== "" && name !== ".");
  if (names.some((name) => Buffer.byteLength(name) > maxNameBytes)) {
    throw tooLong("file name in", maxNameBytes);
  }
  return names;
}

function checkSymlink(path: string, target: string, depth: number): void {
  const names = namesOf(target);
  const climbs = names.lastIndexOf("..") + 1;
  const link = `the link ${quote(path)} points to ${quote(target)}`;
  if (names.slice(0, climbs).some((name) => name !== "..")) {
    throw new ArchiveError(`${link}, but ".." is allowed only at the start of a target`);
  }
  if (target === "" || target.startsWith("/") || climbs > depth) {
    throw new ArchiveError(`${link}, which is outside its directory`);
  }
}
