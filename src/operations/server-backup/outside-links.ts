// Finds the links in kept data whose targets a backup does not save. Root must not follow a link
// that an app can create, so the backup has only the link, and reports that.

import { join } from "node:path";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import { isWithin } from "../../scheduler/shared/kept-data/written-files.ts";

const maxLinks = 5;

/** Returns up to five links below the real `directories` that lead out of those and of `home`. */
export async function findOutsideLinks(
  directories: readonly string[],
  home: string,
): Promise<string[]> {
  const links: string[] = [];
  for (const directory of directories) {
    await disk.walkTree(directory, async (relative, stats, entry) => {
      if (links.length === maxLinks) return false;
      const target = stats.isSymbolicLink() && (await disk.realPath(entry).catch(() => undefined));
      if (target && ![home, ...directories].some((it) => isWithin(target, it)))
        links.push(join(directory, relative));
      return true;
    });
  }
  return links;
}
