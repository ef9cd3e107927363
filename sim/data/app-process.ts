// One process of the simulated app. It changes its files in the ways that real programs do, and syncs
// each change before it reports it, except for `buffer`.
//
// Its database follows SQLite's rules. A connection resolves the path once, keeps the file open, and
// appends to the WAL beside the resolved path.

import { dirname, join } from "node:path/posix";
import type { Owner } from "../../src/io/disk/untrusted-tree.ts";
import type { Inode, MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import { type DataPath, databaseHeader, dataPaths, realPathOf, syncEntry } from "./app-files.ts";

/**
 * - `append` adds to a file, or commits to the database. `buffer` adds without a sync.
 * - `save` renames a new file over the old one, which replaces the link to a kept file.
 * - `delete` removes a file, and `recreate` removes the whole path and creates it again.
 * - `link` adds a hard link and a symbolic link, and `checkpoint` empties the database's WAL.
 */
export type AppVerb = "append" | "buffer" | "save" | "delete" | "recreate" | "link" | "checkpoint";

export const verbsOf = {
  directory: ["append", "append", "buffer", "save", "delete", "link", "recreate"],
  database: ["append", "append", "append", "checkpoint", "save"],
  file: ["append", "buffer", "save", "save", "delete", "recreate"],
} as const satisfies Record<string, readonly AppVerb[]>;

export interface AppAction {
  readonly verb: AppVerb;
  readonly path: DataPath;
  /** The file's path in the code. It equals `path` unless that is a directory. */
  readonly file: string;
  /** A text that occurs nowhere else. */
  readonly text: string;
}

export class AppProcess {
  readonly release: string;
  readonly owner: Owner;
  readonly #files: MemoryFileSystem;
  #connection: { readonly database: Inode; readonly wal: string } | undefined;

  constructor(release: string, owner: Owner, files: MemoryFileSystem) {
    this.release = release;
    this.owner = owner;
    this.#files = files;
  }

  /** Throws a system error if the action fails, for example on a full disk. */
  act({ verb, path, file, text }: AppAction): void {
    const at = join(this.release, file);
    const isDatabase = dataPaths[path] === "database";
    if (verb === "recreate") this.#removeTree(join(this.release, path));
    this.#makeDirectory(dirname(at));
    switch (verb) {
      case "append":
      case "recreate":
        return this.#append(isDatabase ? this.#connect(at).wal : at, text, true);
      case "buffer":
        return this.#append(at, text, false);
      case "save":
        if (!isDatabase) return this.#save(at, text);
        return this.#replaceDatabase(at, text);
      case "delete":
        return this.#removeTree(at);
      case "link":
        return this.#link(at, text);
      case "checkpoint":
        return this.#checkpoint(at);
    }
  }

  /** Returns the first path on the way to `path` that this process's user cannot use. */
  findDenied(path: DataPath): string | undefined {
    const [files, { uid, gid }] = [this.#files, this.owner];
    if (uid === 0 || !files.find(join(this.release, path))) return undefined;
    const real = realPathOf(files, join(this.release, path));
    const isFile = files.get(real).kind === "file";
    const own = isFile ? [dirname(real), real] : [real, ...files.walk(real).map(([at]) => at)];
    const isOwn = (at: string) =>
      /\/(\.portal,|lost\+found)/.test(at) || files.get(at, false).uid === uid;
    for (let above = dirname(real); above !== "/"; above = dirname(above)) {
      const inode = files.get(above);
      const bit = inode.uid === uid ? 0o100 : inode.gid === gid ? 0o010 : 0o001;
      if ((inode.mode & bit) === 0) return above;
    }
    return own.find((at) => !isOwn(at));
  }

  #append(path: string, text: string, syncs: boolean): void {
    const files = this.#files;
    const real = realPathOf(files, path);
    const inode = files.find(real) ?? files.create(real, "file", 0o644, this.owner);
    files.write(inode, inode.text + text);
    if (syncs) syncEntry(files, real);
  }

  #save(path: string, text: string): void {
    const files = this.#files;
    const part = `${path}.part`;
    try {
      this.#append(part, text, true);
      files.rename(part, path);
    } finally {
      this.#removeTree(part);
    }
    syncEntry(files, realPathOf(files, path));
  }

  /** Links to a new file, so that no later append changes two paths at once. */
  #link(path: string, text: string): void {
    const files = this.#files;
    const [original, hard, soft] = [
      `${path}-${text}`,
      `${path}-${text}-hard`,
      `${path}-${text}-soft`,
    ];
    this.#append(original, text, true);
    files.link(original, hard);
    files.create(soft, "link", 0o777, this.owner, "/etc");
    syncEntry(files, realPathOf(files, original));
  }

  #connect(path: string) {
    if (this.#connection) return this.#connection;
    const files = this.#files;
    const real = realPathOf(files, path);
    if (!files.find(real)?.text) this.#append(real, databaseHeader, true);
    this.#connection = { database: files.get(real), wal: `${real}-wal` };
    return this.#connection;
  }

  #checkpoint(path: string): void {
    const files = this.#files;
    const { database, wal } = this.#connect(path);
    files.write(database, database.text + (files.find(wal)?.text ?? ""));
    files.sync(database);
    this.#removeTree(wal);
  }

  /** This is `mv new.db db.sqlite3`. If that replaces a link, the old WAL stays behind the link. */
  #replaceDatabase(path: string, text: string): void {
    if (this.#files.find(path, false)?.kind === "file") this.#checkpoint(path);
    this.#save(path, databaseHeader + text);
    this.#connection = undefined;
  }

  #makeDirectory(path: string): void {
    const files = this.#files;
    if (files.find(path)) return;
    this.#makeDirectory(dirname(path));
    files.create(path, "directory", 0o755, this.owner);
    syncEntry(files, realPathOf(files, path));
  }

  /** This is `rm -rf`, which removes a link and leaves its target alone. */
  #removeTree(path: string): void {
    const files = this.#files;
    const inode = files.find(path, false);
    if (!inode) return;
    for (const name of [...inode.entries.keys()]) this.#removeTree(join(path, name));
    files.remove(path);
    files.sync(files.get(dirname(path)));
  }
}
