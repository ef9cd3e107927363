// The names of workers' data in an agent's directory.
//
//     kept/WORKER/PATH/       a kept directory, with "+" for each "/" of its path
//     kept/WORKER/PATH+/NAME  a kept file, in a directory of its own that has room for its journals
//
// Only the agent's user can write to kept/ and kept/WORKER/. Those two, and each entry directly in
// kept/WORKER/, may therefore be a mount point or a link to a volume, and the agent follows such
// links. Everything below an entry belongs to the worker, and the agent follows no link there.

import { join } from "node:path";
import { withCaseTag } from "../../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";

/** Begins the names of Portal's own directories among the data. No kept path has a comma. */
export const reservedPrefix = ".portal,";

/** Returns kept/WORKER as releases link to it, which stays valid when the data changes volumes. */
export function keptFolder(dataFolder: string, worker: string): string {
  return join(dataFolder, "kept", withCaseTag(worker));
}

/** Returns the name of a kept path's entry in kept/WORKER/. */
export function entryName(path: string, isFile: boolean): string {
  return path.replaceAll("/", "+") + (isFile ? "+" : "");
}

export function pathOfEntry(name: string): string {
  return name.replace(/\+$/, "").replaceAll("+", "/");
}

/** Whether a name in kept/WORKER/, or at the top of an entry, is Portal's or the file system's. */
export function isReservedName(name: string): boolean {
  return name === "lost+found" || name.startsWith(reservedPrefix);
}

/** Returns the names in kept/WORKER/ or in an entry, without the reserved ones. */
export async function listContents(disk: TreeDisk, directory: string): Promise<string[]> {
  return (await disk.list(directory)).filter((name) => !isReservedName(name));
}
