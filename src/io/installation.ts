// Where the package's own files and programs are. No other file looks beside itself: bundling moves code around, and
// the executable has no folder at all (it gets src/launch/executable-installation.ts in the place of this file).

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";

/** What an agent starts as processes of their own. */
export type OwnProgram = "agent/guard-process" | "worker/run-threads" | "worker/run-cluster";
/** The first modules of threads. */
export type OwnThread =
  | "scheduler/worker/thread-entry"
  | "store/storage/lsm/compaction/compaction-thread";

/** Paths begin at the folder of package.json. */
export interface Installation {
  /** The file that people run. */
  commandPath(): string;
  read(path: string): Buffer;
  /** Empty when there is no such folder. */
  list(folder: string): readonly string[];
  /** `nodeFlags` may tune it, but not be needed: the executable takes none. */
  commandOf(program: OwnProgram, nodeFlags?: readonly string[]): readonly string[];
  threadEntry(thread: OwnThread): URL;
  /** A file from which a thread can `require` a package with native code, until `release`. */
  acquireAddon(name: string): { readonly path: string; release(): void };
}

export const installation: Installation = {
  commandPath: () => pathOf("bin/portal"),
  read: (path) => readFileSync(pathOf(path)),
  list: (folder) => (existsSync(pathOf(folder)) ? readdirSync(pathOf(folder)) : []),
  commandOf: (program, nodeFlags = []) => [
    process.execPath,
    ...nodeFlags,
    pathOf(`dist/src/scheduler/${program}.js`),
  ],
  threadEntry: (thread) => pathToFileURL(pathOf(`dist/src/${thread}.js`)),
  acquireAddon: (name) => ({ path: resolve(name), release: () => undefined }),
};

/** A package finds itself by its name, from any of its files. */
function pathOf(path: string): string {
  return join(dirname(resolve("portal-kv/package.json")), path);
}

function resolve(name: string): string {
  return createRequire(import.meta.url).resolve(name);
}
