// Finds and reads .proto files. An import is searched for in the include directories, as protoc
// does, and then next to the importing file. If no include directories were specified, that file's
// ancestor directories are searched too.

import { basename, dirname, isAbsolute, join, relative, resolve } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";

export interface FinderOptions {
  readonly includeFolders: readonly string[] | undefined;
  /** File contents keyed by path. They take precedence over files on disk. */
  readonly sources: Readonly<Record<string, string>>;
}

export interface FoundFile {
  readonly path: string;
  /** The name by which other files would import this one. */
  readonly name: string;
}

const maxFileBytes = 64 * 1024 * 1024;

export class ProtoFinder {
  readonly #folders: readonly string[];
  readonly #usesDefaultFolders: boolean;
  readonly #sources: ReadonlyMap<string, string>;
  readonly #disk: Disk;

  /** `paths` lists the files passed to `loadProto`. */
  constructor(paths: readonly string[], { includeFolders, sources }: FinderOptions, disk: Disk) {
    this.#folders = includeFolders ?? [...new Set(paths.map((path) => dirname(path)))];
    this.#usesDefaultFolders = includeFolders === undefined;
    this.#sources = new Map(Object.entries(sources).map(([path, text]) => [resolve(path), text]));
    this.#disk = disk;
  }

  /**
   * Finds a file. `importer` is the path of the importing file, or undefined for a file passed to
   * `loadProto`.
   */
  async find(wanted: string, importer: string | undefined): Promise<FoundFile | undefined> {
    for (const [folder, path] of this.#candidates(wanted, importer)) {
      if (!(await this.#has(path))) continue;
      const isFromAbove = importer !== undefined && !isInside(this.#folders, folder);
      return { path, name: nameIn(isFromAbove ? [folder] : this.#folders, path) };
    }
    return undefined;
  }

  /** Builds the error for a file that `find` did not find. */
  async notFound(wanted: string, importer: string | undefined): Promise<StatusError> {
    const subject = importer === undefined ? wanted : `${wanted} (imported by ${importer})`;
    for (const [, path] of this.#candidates(wanted, importer)) {
      const names = await this.#disk.list(dirname(path)).catch(() => []);
      const similar = names.find((name) => name.toLowerCase() === basename(path).toLowerCase());
      if (similar)
        return cannotLoad(
          subject,
          `found only ${join(dirname(path), similar)}, which differs in letter case`,
        );
    }
    const folders = this.#folders.join(", ") || "any include folder";
    return cannotLoad(subject, `it is not in ${folders}. Add its directory to includeFolders`);
  }

  async read(path: string): Promise<Buffer> {
    const text = this.#sources.get(resolve(path));
    if (text !== undefined) return Buffer.from(text);
    return withFile(this.#disk, path, "read", async (file) => {
      const size = await file.size();
      if (size > maxFileBytes)
        throw new Error(`its size of ${size} bytes exceeds the limit of ${maxFileBytes}`);
      return readAt(file, 0, size);
    }).catch((error: NodeJS.ErrnoException) => {
      throw cannotLoad(
        path,
        error.code === "EISDIR"
          ? "it is a directory. List the .proto files in it instead"
          : error.message,
      );
    });
  }

  async #has(path: string): Promise<boolean> {
    return this.#sources.has(resolve(path)) || this.#disk.exists(path).catch(() => false);
  }

  #candidates(wanted: string, importer: string | undefined): [folder: string, path: string][] {
    if (isAbsolute(wanted)) return [[dirname(wanted), wanted]];
    return this.#foldersFor(wanted, importer).map((folder) => [folder, join(folder, wanted)]);
  }

  #foldersFor(wanted: string, importer: string | undefined): readonly string[] {
    const folders = this.#folders;
    if (importer === undefined)
      return this.#usesDefaultFolders ? [".", ...folders] : [...folders, "."];
    if (wanted.startsWith("google/protobuf/")) return folders;
    const beside = dirname(importer);
    if (/^\.\.?\//.test(wanted)) return [beside, ...folders];
    if (!this.#usesDefaultFolders) return [...folders, beside];
    // When files come from several directory trees, each file's imports resolve in its own tree
    // first.
    const own = folders.filter((folder) => isInside([folder], importer));
    return [...new Set([...own, ...folders, ...withAncestors(beside)])];
  }
}

export function cannotLoad(subject: string, reason: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `Cannot load ${subject}: ${reason}`);
}

function withAncestors(folder: string): string[] {
  const above = join(folder, "..");
  return resolve(above) === resolve(folder) ? [folder] : [folder, ...withAncestors(above)];
}

function isInside(folders: readonly string[], path: string): boolean {
  return folders
    .map((folder) => relative(folder, path))
    .some((relativePath) => !relativePath.startsWith("..") && !isAbsolute(relativePath));
}

function nameIn(folders: readonly string[], path: string): string {
  const folder = folders.find((one) => isInside([one], path)) ?? dirname(path);
  return relative(folder, path).replaceAll("\\", "/");
}
