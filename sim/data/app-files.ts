// The files of the simulated app, and how the app or a backup reads them.

import { dirname } from "node:path/posix";
import type { Inode, MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";

export const appName = "shop";
export const dataFolder = "/var/agent";
export const keptFolder = `${dataFolder}/kept/${appName}`;
export const databaseHeader = "SQLite format 3\0";

/** The paths that the app writes to, and that its owner may keep. */
export const dataPaths = {
  uploads: "directory",
  "public/media": "directory",
  "db.sqlite3": "database",
  "state.json": "file",
} as const;

export type DataPath = keyof typeof dataPaths;
export const allDataPaths = Object.keys(dataPaths) as DataPath[];

/** The text of each file, by its path in the code. A database includes its WAL. */
export type Contents = ReadonlyMap<string, string>;

/** Returns the name of a path's entry in kept/WORKER/. */
export function entryOf(path: DataPath): string {
  return path.replaceAll("/", "+") + (dataPaths[path] === "directory" ? "" : "+");
}

/** Reads the data of `path`, which is at `location`. Empty files count as absent. */
export function readContents(files: MemoryFileSystem, path: DataPath, location: string): Contents {
  const top = files.find(location);
  if (!top) return new Map();
  const real = files.resolve(location, true).path;
  const found: [string, Inode][] = top.kind === "directory" ? files.walk(real) : [[real, top]];
  const texts = found.map(([at, inode]) => [
    path + at.slice(real.length),
    textOf(files, at, inode),
  ]);
  return new Map(texts.filter(([, text]) => text !== "") as [string, string][]);
}

/** Like SQLite, it takes the WAL that is beside the real path, whichever database wrote that. */
export function textOf(files: MemoryFileSystem, realPath: string, { kind, text }: Inode): string {
  if (kind === "link") return `-> ${text}`;
  return text.startsWith(databaseHeader)
    ? text + (files.find(`${realPath}-wal`)?.text ?? "")
    : text;
}

/** Returns the real path at which opening `path` finds or creates a file. */
export function realPathOf(files: MemoryFileSystem, path: string): string {
  return files.resolve(path, true).path;
}

/** Syncs a file and the directory that holds it, as a careful program does. */
export function syncEntry(files: MemoryFileSystem, realPath: string): void {
  const inode = files.find(realPath, false);
  if (inode?.kind === "file") files.sync(inode);
  files.sync(files.get(dirname(realPath)));
}
