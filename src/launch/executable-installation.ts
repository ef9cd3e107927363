// Replaces src/io/installation.ts and src/base/load-addon.ts in the single executable. Files come
// from the embedded assets, and helper programs run as the executable itself. Only native addons
// are unpacked, because the system can load them only from files. They are deleted once loaded.

import {
  accessSync,
  constants,
  existsSync,
  mkdtempSync,
  openSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { getRawAsset } from "node:sea";
import type { Installation } from "../io/installation.ts";
import { nodeWorkerThreads } from "../io/node-modules.ts";

/** Argument that precedes the name of a helper program on the executable's command line. */
export const ownProgramFlag = "--own-program";

export const installation: Installation = {
  isBundled: () => false,
  commandPath: () => process.execPath,
  manualPath: () => undefined,
  read,
  list(folder) {
    const paths: string[] = JSON.parse(String(read("assets.json")));
    return paths.filter((path) => dirname(path) === folder).map((path) => basename(path));
  },
  commandOf: (program) => [process.execPath, ownProgramFlag, basename(program)],
  threadEntry: (thread) =>
    new URL(`data:text/javascript;base64,${read(`src/${thread}.js`).toString("base64")}`),
  acquireAddon,
};

export function loadAddon(name: string): unknown {
  const { path, release } = acquireAddon(name);
  try {
    return loadForAllThreads(name, path) ?? load(path);
  } finally {
    release();
  }
}

/**
 * The system never unloads an addon, and each copy holds 2 MiB for its allocator. Threads that come and
 * go must therefore share the main thread's copy. Its file is deleted, so they name it by a descriptor
 * that stays open. Returns undefined if that is impossible, and threads then unpack their own copies.
 */
function loadForAllThreads(name: string, path: string): unknown {
  const { isMainThread, setEnvironmentData } = nodeWorkerThreads();
  if (process.platform !== "linux" || !isMainThread || path.startsWith("/proc/")) return undefined;
  try {
    const shared = `/proc/self/fd/${openSync(path, "r")}`;
    const exports = load(shared);
    setEnvironmentData(`addons/${name}`, shared);
    return exports;
  } catch {
    return undefined;
  }
}

function load(path: string): unknown {
  const addon = { exports: {} };
  process.dlopen(addon, path);
  return addon.exports;
}

function read(path: string): Buffer {
  return Buffer.from(getRawAsset(path) as ArrayBuffer);
}

/**
 * Unpacks a native addon into the first directory that works. /tmp may be mounted noexec on a
 * hardened machine, or be read-only in a container. The image holds the addons as files, in the
 * directory that PORTAL_ADDONS names.
 */
function acquireAddon(name: string): ReturnType<Installation["acquireAddon"]> {
  const { PORTAL_ADDONS, XDG_RUNTIME_DIR, STATE_DIRECTORY, HOME } = process.env;
  const unpacked = PORTAL_ADDONS && resolve(PORTAL_ADDONS, `${name}.node`);
  if (unpacked && existsSync(unpacked)) return { path: unpacked, release: () => {} };
  const shared = nodeWorkerThreads().getEnvironmentData(`addons/${name}`);
  if (typeof shared === "string") return { path: shared, release: () => {} };
  const code = read(`addons/${name}`);
  const failures: string[] = [];
  const usual = [tmpdir(), XDG_RUNTIME_DIR, STATE_DIRECTORY, "/dev/shm", HOME, "."];
  for (const directory of [...usual, ...dataDirectories()]) {
    try {
      if (directory) return unpack(code, directory);
    } catch (error) {
      failures.push(`${directory}: ${(error as NodeJS.ErrnoException).code}`);
    }
  }
  throw new Error(
    `Cannot unpack the native code of ${name} (${failures.join(", ")}). ` +
      "Set TMPDIR to a writable directory that is not mounted noexec.",
  );
}

/**
 * Returns a member's data directory and its parent, which in a container may be the only writable
 * places. Addons load before the settings are parsed, so a configuration file is not consulted.
 */
function dataDirectories(): string[] {
  const [, given] = /\0--?data-dir[=\0]([^\0]+)/.exec(process.argv.join("\0")) ?? [];
  const isMember = ["etcd", "server"].includes(process.argv[2] ?? "");
  const path = isMember && (given ?? process.env.ETCD_DATA_DIR);
  return path ? [path, dirname(path)] : [];
}

function unpack(code: Buffer, directory: string): ReturnType<Installation["acquireAddon"]> {
  const folder = mkdtempSync(resolve(directory, "portal-"));
  const path = join(folder, "addon.node");
  const release = () => {
    try {
      rmSync(folder, { recursive: true, force: true });
    } catch {
      // Windows cannot delete a library while it is loaded.
    }
  };
  try {
    writeFileSync(path, code, { mode: 0o500 });
    accessSync(path, constants.X_OK);
    return { path, release };
  } catch (error) {
    release();
    throw error;
  }
}
