// The file operations with which the scheduler moves users' files: those of `Disk`, and those for
// directory trees that contain links, span file systems and belong to other users. The simulator
// replaces them with an implementation in memory, so such code must not call `node:fs` itself.

import type { Stats } from "node:fs";
import { readFile, readlink, realpath, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { allowReading, allowTraversal } from "./directory-access.ts";
import { type Disk, systemDisk } from "./disk.ts";
import * as tree from "./untrusted-tree.ts";

/** `untrusted-tree.ts` and `directory-access.ts` document the operations that they implement. */
export interface TreeDisk extends Disk {
  readonly withEntry: typeof tree.withEntry;
  readonly walkTree: typeof tree.walkTree;
  readonly transferTree: typeof tree.transferTree;
  readonly copyEntry: typeof tree.copyEntry;
  readonly copyAttributes: typeof tree.copyAttributes;
  readonly readEntry: typeof tree.readEntry;
  readonly startsWith: typeof tree.startsWith;
  readonly makePrivate: typeof tree.makePrivate;
  readonly isLinkTo: typeof tree.isLinkTo;
  readonly replaceWithLink: typeof tree.replaceWithLink;
  readonly allowReading: typeof allowReading;
  readonly allowTraversal: typeof allowTraversal;
  removeTree(path: string): Promise<void>;
  statEntry(path: string): Promise<Stats | undefined>;
  /** Returns the target of a link, or undefined if the entry is not a link. */
  readLink(path: string): Promise<string | undefined>;
  /** Resolves every link in the path. Returns undefined if the path leads nowhere. */
  realPath(path: string): Promise<string | undefined>;
  /**
   * Returns the innermost mount point that contains an existing real path. A rename works only
   * between paths with the same result. Device numbers cannot tell that, because of bind mounts.
   */
  mountOf(path: string): Promise<string>;
}

export const systemTreeDisk: TreeDisk = {
  ...systemDisk,
  withEntry: tree.withEntry,
  walkTree: tree.walkTree,
  transferTree: tree.transferTree,
  copyEntry: tree.copyEntry,
  copyAttributes: tree.copyAttributes,
  readEntry: tree.readEntry,
  startsWith: tree.startsWith,
  makePrivate: tree.makePrivate,
  isLinkTo: tree.isLinkTo,
  replaceWithLink: tree.replaceWithLink,
  removeTree: tree.removeTree,
  statEntry: tree.statEntry,
  allowReading,
  allowTraversal,
  readLink: (path) => readlink(path).catch(ignoreCodes("ENOENT", "ENOTDIR", "EINVAL")),
  realPath: (path) => realpath(path).catch(ignoreCodes("ENOENT", "ENOTDIR", "ELOOP")),
  mountOf,
};

/** The device number finds the subvolumes of Btrfs, and the mounts of systems without /proc. */
async function mountOf(path: string): Promise<string> {
  const table = await readFile("/proc/self/mountinfo", "utf8").catch(() => "");
  const decode = (_: string, octal: string) => String.fromCharCode(Number.parseInt(octal, 8));
  const points = new Set(
    table.split("\n").map((line) => line.split(" ")[4]?.replace(/\\([0-7]{3})/g, decode)),
  );
  let folder = (await stat(path)).isDirectory() ? path : dirname(path);
  const { dev } = await stat(folder);
  while (!points.has(folder) && dirname(folder) !== folder) {
    if ((await stat(dirname(folder))).dev !== dev) break;
    folder = dirname(folder);
  }
  return folder;
}

function ignoreCodes(...codes: string[]): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (!codes.includes(error.code ?? "")) throw error;
  };
}
