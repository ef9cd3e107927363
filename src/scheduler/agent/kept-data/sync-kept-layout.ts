// Makes the visible layout of a worker's kept data durable, before the agent relies on it.
//
// A killed agent may have left entries, links and a ledger that look durable and are not. A power cut
// could then remove a kept directory, or bring back a replacement that would win over newer data.

import { dirname, join } from "node:path";
import { syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { statBelow } from "../../shared/kept-data/kept-inventory.ts";
import { entryName, keptFolder } from "../../shared/kept-data/kept-layout.ts";
import { ledgersFolder, readLedger } from "../../shared/kept-data/link-ledger.ts";

/** `filled` lists the paths whose contents the record is about to promise, synced or not. */
export async function syncKeptLayout(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
  filled: readonly { readonly path: string }[] = [],
): Promise<void> {
  const folder = keptFolder(dataFolder, worker);
  const holders = filled.map(({ path }) => join(folder, entryName(path, true)));
  for (const path of [...holders, folder, dirname(folder), ledgersFolder(dataFolder), dataFolder])
    if (await disk.exists(path)) await syncFolderIfPossible(disk, path);
  const ledger = await readLedger(disk, dataFolder, worker);
  for (const [key, linked] of Object.entries(ledger?.releases ?? {})) {
    const release = join(dataFolder, key);
    for (const parent of new Set(linked.map(dirname))) {
      if (!(await statBelow(disk, release, parent))?.isDirectory()) continue;
      // The program may remove its directory at any time.
      await disk
        .withEntry(release, join(parent, "any"), (it) => syncFolderIfPossible(disk, dirname(it)))
        .catch((error: NodeJS.ErrnoException) => {
          if (error.code !== "ENOENT") throw error;
        });
    }
  }
}
