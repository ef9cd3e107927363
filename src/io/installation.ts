// Locates the package's own files and programs. No other module may use paths relative to itself,
// because bundling moves code and the single executable has no directory. The executable replaces
// this file with src/launch/executable-installation.ts.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { ownRequire, ownUrl } from "../base/own-require.ts";
import { threadSources } from "./thread-sources.ts";

/** The programs that an agent starts as separate processes. */
export type OwnProgram =
  | "agent/forwarder-process"
  | "agent/guard-process"
  | "agent/wrapper-process"
  | "worker/run-threads"
  | "worker/run-cluster";
/** The entry modules of worker threads. */
export type OwnThread =
  | "io/net/threads/io-thread"
  | "scheduler/worker/thread-entry"
  | "io/bcrypt/bcrypt-thread"
  | "store/storage/lsm/compaction/compaction-thread";

/** Access to the installed files. Paths are relative to the directory of package.json. */
export interface Installation {
  /**
   * Whether this code runs inside a user's bundle. The package's files are then missing, or may
   * belong to another version.
   */
  isBundled(): boolean;
  /** Returns the path of the `portal` command. */
  commandPath(): string;
  /** Returns the path of the manual's index, or undefined if the manual is not installed. */
  manualPath(): string | undefined;
  read(path: string): Buffer;
  /** Returns the names in a directory, or an empty list if it does not exist. */
  list(folder: string): readonly string[];
  /**
   * Returns the command line that starts `program`. `nodeFlags` must be optional tuning, because
   * the single executable ignores them.
   */
  commandOf(program: OwnProgram, nodeFlags?: readonly string[]): readonly string[];
  threadEntry(thread: OwnThread): URL;
  /**
   * Returns a path from which a thread can `require` a native package. The path is valid until
   * `release` is called. If the executable has loaded the package through `loadAddon`, the path may
   * name a descriptor in /proc, which only `process.dlopen` can load.
   */
  acquireAddon(name: string): { readonly path: string; release(): void };
}

export const installation: Installation = {
  isBundled,
  commandPath: () => pathOf("bin/portal"),
  manualPath() {
    const path = pathOf("docs/README.md");
    return existsSync(path) ? path : undefined;
  },
  read: (path) => readFileSync(pathOf(path)),
  list: (folder) => (existsSync(pathOf(folder)) ? readdirSync(pathOf(folder)) : []),
  commandOf: (program, nodeFlags = []) => [
    process.execPath,
    ...nodeFlags,
    pathOf(`dist/src/scheduler/${program}.js`),
  ],
  threadEntry(thread) {
    const source = threadSources[thread];
    return source !== undefined && isBundled()
      ? new URL(`data:text/javascript;base64,${Buffer.from(source).toString("base64")}`)
      : pathToFileURL(pathOf(`dist/src/${thread}.js`));
  },
  acquireAddon: (name) => ({ path: resolve(name), release: () => undefined }),
};

function isBundled(): boolean {
  try {
    return ownUrl()?.startsWith(pathToFileURL(pathOf("/")).href) !== true;
  } catch {
    return true;
  }
}

/**
 * Resolves a path within the package. A package can refer to itself by name from any of its files.
 */
function pathOf(path: string): string {
  return join(dirname(resolve("portal-kv/package.json")), path);
}

function resolve(name: string): string {
  return ownRequire().resolve(name);
}
