// Where .proto files are, and their bytes. An import is looked for as protoc does it, in the include folders; then beside
// the file that imports it; and, where nobody has named folders, above that file.

import { basename, dirname, isAbsolute, join, relative, resolve } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";

export interface FinderSettings {
  readonly includeFolders: readonly string[] | undefined;
  /** Texts by path, which go before the disk. */
  readonly sources: Readonly<Record<string, string>>;
}

export interface FoundFile {
  readonly path: string;
  /** What others would import it as. */
  readonly name: string;
}

const maxFileBytes = 64 * 1024 * 1024;

export class ProtoFinder {
  readonly #folders: readonly string[];
  readonly #areFoldersGuessed: boolean;
  readonly #sources: ReadonlyMap<string, string>;
  readonly #disk: Disk;

  /** `paths`: the files that were asked for. */
  constructor(paths: readonly string[], { includeFolders, sources }: FinderSettings, disk: Disk) {
    this.#folders = includeFolders ?? [...new Set(paths.map((path) => dirname(path)))];
    this.#areFoldersGuessed = includeFolders === undefined;
    this.#sources = new Map(Object.entries(sources).map(([path, text]) => [resolve(path), text]));
    this.#disk = disk;
  }

  /** `importer` is a path; undefined for a file that was asked for. */
  async find(wanted: string, importer: string | undefined): Promise<FoundFile | undefined> {
    for (const [folder, path] of this.#places(wanted, importer)) {
      if (!(await this.#has(path))) continue;
      const isFromAbove = importer !== undefined && !isInside(this.#folders, folder);
      return { path, name: nameIn(isFromAbove ? [folder] : this.#folders, path) };
    }
    return undefined;
  }

  /** The error for what `find` has not found. */
  async notFound(wanted: string, importer: string | undefined): Promise<StatusError> {
    const what = importer === undefined ? wanted : `${wanted} (imported by ${importer})`;
    for (const [, path] of this.#places(wanted, importer)) {
      const names = await this.#disk.list(dirname(path)).catch(() => []);
      const similar = names.find((name) => name.toLowerCase() === basename(path).toLowerCase());
      if (similar)
        return cannotLoad(
          what,
          `there is only ${join(dirname(path), similar)}, in other letter case`,
        );
    }
    const folders = this.#folders.join(", ") || "no include folder";
    return cannotLoad(what, `it is not in ${folders}. Give its folder as one of includeFolders`);
  }

  async read(path: string): Promise<Buffer> {
    const text = this.#sources.get(resolve(path));
    if (text !== undefined) return Buffer.from(text);
    return withFile(this.#disk, path, "read", async (file) => {
      const size = await file.size();
      if (size > maxFileBytes)
        throw new Error(`it has ${size} bytes, and the limit is ${maxFileBytes}`);
      return readAt(file, 0, size);
    }).catch((error: NodeJS.ErrnoException) => {
      throw cannotLoad(
        path,
        error.code === "EISDIR" ? "it is a folder. Name the files in it" : error.message,
      );
    });
  }

  async #has(path: string): Promise<boolean> {
    return this.#sources.has(resolve(path)) || this.#disk.exists(path).catch(() => false);
  }

  #places(wanted: string, importer: string | undefined): [folder: string, path: string][] {
    if (isAbsolute(wanted)) return [[dirname(wanted), wanted]];
    return this.#foldersFor(wanted, importer).map((folder) => [folder, join(folder, wanted)]);
  }

  #foldersFor(wanted: string, importer: string | undefined): readonly string[] {
    const folders = this.#folders;
    if (importer === undefined)
      return this.#areFoldersGuessed ? [".", ...folders] : [...folders, "."];
    if (wanted.startsWith("google/protobuf/")) return folders;
    const beside = dirname(importer);
    if (/^\.\.?\//.test(wanted)) return [beside, ...folders];
    if (!this.#areFoldersGuessed) return [...folders, beside];
    // Of files from several places, each means the neighbours in its own.
    const own = folders.filter((folder) => isInside([folder], importer));
    return [...new Set([...own, ...folders, ...upFrom(beside)])];
  }
}

export function cannotLoad(what: string, why: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `Cannot load ${what}: ${why}`);
}

function upFrom(folder: string): string[] {
  const above = join(folder, "..");
  return resolve(above) === resolve(folder) ? [folder] : [folder, ...upFrom(above)];
}

function isInside(folders: readonly string[], path: string): boolean {
  return folders
    .map((folder) => relative(folder, path))
    .some((way) => !way.startsWith("..") && !isAbsolute(way));
}

function nameIn(folders: readonly string[], path: string): string {
  const folder = folders.find((one) => isInside([one], path)) ?? dirname(path);
  return relative(folder, path).replaceAll("\\", "/");
}
