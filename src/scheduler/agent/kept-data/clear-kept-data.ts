// Deletes a worker's kept data, or sets it aside. Mount points and links to volumes stay in place,
// empty, because they are the owner's layout. A volume may also hold files that are not the worker's,
// so only the kept paths leave it. An interrupted call can be repeated.

import { dirname, join } from "node:path";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { KeptInventory } from "../../shared/kept-data/kept-inventory.ts";
import { listContents } from "../../shared/kept-data/kept-layout.ts";
import { moveEntries } from "../../shared/kept-data/move-entries.ts";

/**
 * `spelled` comes from `keptFolder`. With `startRescue`, which returns a new directory on the mount of
 * its argument, the data moves to kept/ in such directories instead of being deleted.
 */
export async function clearKeptData(
  disk: TreeDisk,
  spelled: string,
  { folder, paths }: KeptInventory,
  startRescue?: (near: string) => Promise<string>,
): Promise<void> {
  if (folder === undefined) return;
  const clear = async (directory: string, names: readonly string[], below: string) => {
    if (names.length === 0) return;
    if (startRescue) {
      const aside = await startRescue(directory);
      await makeDurableFolder(disk, join(aside, below), aside);
      return moveEntries(disk, directory, names, join(aside, below));
    }
    for (const name of names) await disk.removeTree(join(directory, name));
    await syncFolderIfPossible(disk, directory);
  };
  const isMount = async (path: string) => (await disk.mountOf(path)) === path;
  const isVolume = (await disk.readLink(spelled)) !== undefined || (await isMount(folder));
  const plain: string[] = [];
  for (const name of await listContents(disk, folder)) {
    const [entry, kept] = [join(folder, name), paths.find((it) => it.name === name)];
    const isMounted = (await disk.statEntry(entry))?.isDirectory() && (await isMount(entry));
    if (kept && (isMounted || kept.directory !== entry))
      await clear(kept.directory, await listContents(disk, kept.directory), join("kept", name));
    else if (kept || !(isVolume || isMounted || (await disk.readLink(entry)))) plain.push(name);
  }
  await clear(folder, plain, "kept");
  if (isVolume || (await disk.list(folder)).length > 0) return;
  await disk.removeTree(folder);
  await syncFolderIfPossible(disk, dirname(folder));
}
