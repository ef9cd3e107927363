// Copies a small directory tree into memory and back, with its links and modification times.

import fs from "node:fs";
import { join } from "node:path";

interface Entry {
  readonly kind: "directory" | "file" | "symlink";
  /** The contents of a file, or the target of a symbolic link. */
  readonly bytes: Buffer;
  readonly stats: fs.Stats;
}

/** Maps relative paths to entries. A directory precedes its contents. */
export type FileTree = ReadonlyMap<string, Entry>;

/** Unchanged files share their buffers with `previous`. */
export function readTree(root: string, previous?: FileTree): FileTree {
  const tree = new Map<string, Entry>();
  const visit = (name: string): void => {
    const path = join(root, name);
    const stats = fs.lstatSync(path);
    if (stats.isDirectory()) {
      tree.set(name, { kind: "directory", bytes: Buffer.alloc(0), stats });
      for (const child of fs.readdirSync(path).sort()) visit(`${name}/${child}`);
    } else if (stats.isSymbolicLink()) {
      tree.set(name, { kind: "symlink", bytes: fs.readlinkSync(path, "buffer"), stats });
    } else if (stats.isFile()) {
      const [bytes, old] = [fs.readFileSync(path), previous?.get(name)?.bytes];
      tree.set(name, { kind: "file", bytes: old?.equals(bytes) ? old : bytes, stats });
    }
  };
  for (const name of fs.readdirSync(root).sort()) visit(name);
  return tree;
}

/** Replaces the contents of `root`. */
export function writeTree(root: string, tree: FileTree): void {
  for (const name of fs.readdirSync(root)) fs.rmSync(join(root, name), { recursive: true });
  const pathsByInode = new Map<number, string>();
  for (const [name, { kind, bytes, stats }] of tree) {
    const path = join(root, name);
    const linked = pathsByInode.get(stats.ino);
    if (kind === "directory") fs.mkdirSync(path, stats.mode);
    else if (kind === "symlink") fs.symlinkSync(bytes, path);
    else if (linked) fs.linkSync(linked, path);
    else fs.writeFileSync(path, bytes, { mode: stats.mode });
    pathsByInode.set(stats.ino, path);
  }
  for (const [name, { stats }] of tree) fs.lutimesSync(join(root, name), stats.atime, stats.mtime);
}

export function isSameTree(a: FileTree, b: FileTree): boolean {
  return a.size === b.size && [...a].every(([name, { bytes }]) => b.get(name)?.bytes.equals(bytes));
}
