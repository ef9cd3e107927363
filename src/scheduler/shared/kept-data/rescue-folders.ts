// Creates and expires the directories that hold data which a worker no longer uses.
//
//     rescued/GROUP/TIME/    GROUP is a worker's name, or that name with a suffix such as @logs
//
// Data on a volume may not fit on the agent's own disk, so it is rescued on that volume. TIME is
// then a link to a directory with a reserved name there, so that rescued/ still lists everything.

import { basename, dirname, join } from "node:path";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import { withCaseTag } from "../../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { reservedPrefix } from "./kept-layout.ts";

export const rescueDays = 14;
/** Number of rescued directories of each group. Beyond that, the oldest are removed early. */
const maxRescued = 10;
/** A link to a volume that is not mounted stays this long, so that its data can still expire. */
const danglingDays = 90;
const dayMs = 86_400_000;
const volumePrefix = `${reservedPrefix}rescued-`;

export interface RescueOptions {
  readonly dataFolder: string;
  readonly group: string;
  /** The real path of an existing directory, whose entries the caller will move by renaming. */
  readonly near: string;
  readonly now: number;
}

/** Returns a new, durable and private directory on the same mount as `near`. */
export async function createRescueFolder(
  disk: TreeDisk,
  { dataFolder, group, near, now }: RescueOptions,
): Promise<string> {
  const parent = join(dataFolder, "rescued", withCaseTag(group));
  await makeDurableFolder(disk, parent, dataFolder);
  const last = Number((await disk.list(parent)).at(-1)) || 0;
  const time = String(Math.max(last + 1, Math.floor(now)));
  const listed = join(parent, time);
  const mount = await disk.mountOf(near);
  if (mount === (await disk.mountOf((await disk.realPath(parent)) ?? parent))) {
    await makeDurableFolder(disk, listed, parent);
    return listed;
  }
  // The worker can see its own directory, so that is used only if it is the whole volume.
  const base = near === mount ? near : dirname(near);
  const folder = join(base, `${volumePrefix}${withCaseTag(group)}-${time}`);
  if (await disk.statEntry(folder)) throw new Error(`${folder} is in the way. Move it elsewhere`);
  disk.replaceWithLink(listed, folder);
  await syncFolderIfPossible(disk, parent);
  await makeDurableFolder(disk, folder, base);
  return folder;
}

/** Removes the directories that are too old or too many. */
export async function pruneRescued(disk: TreeDisk, dataFolder: string, now: number): Promise<void> {
  const root = join(dataFolder, "rescued");
  for (const group of await disk.list(root)) {
    const parent = join(root, group);
    if (!(await disk.statEntry(parent))?.isDirectory()) continue;
    // An empty directory stays, because a restore in another process may be about to fill it.
    const names = await disk.list(parent);
    let count = 0;
    for (const time of names.filter((name) => /^\d+$/.test(name)).reverse()) {
      const [listed, days] = [join(parent, time), (now - Number(time)) / dayMs];
      const isPresent = await disk.exists(listed);
      if (isPresent ? ++count > maxRescued || days > rescueDays : days > danglingDays)
        await removeRescued(disk, listed);
    }
  }
}

/** Removes rescued/GROUP with all of its directories, including those on volumes. */
export async function removeRescueGroup(disk: TreeDisk, parent: string): Promise<void> {
  for (const time of await disk.list(parent)) await removeRescued(disk, join(parent, time));
  await disk.removeTree(parent);
}

async function removeRescued(disk: TreeDisk, listed: string): Promise<void> {
  const target = await disk.readLink(listed);
  if (target && basename(target).startsWith(volumePrefix) && (await disk.statEntry(target))) {
    await disk.removeTree(target);
    await syncFolderIfPossible(disk, dirname(target));
  }
  await disk.removeTree(listed);
}
