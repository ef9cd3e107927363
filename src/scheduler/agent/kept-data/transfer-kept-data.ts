// Gives a worker's kept data to another user.
//
// An interrupted transfer leaves some files with the new user, below a directory that still belongs
// to the old one. The ledger names the new user meanwhile, so that a rollback takes those files back.

import { isNoSpace } from "../../../io/disk/no-space.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Owner } from "../../../io/disk/untrusted-tree.ts";
import type { KeptInventory } from "../../shared/kept-data/kept-inventory.ts";
import { readLedger, writeLedger } from "../../shared/kept-data/link-ledger.ts";

/** No other change to the worker's data or ledger may overlap with this call. */
export async function transferKeptData(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
  { paths, missing }: KeptInventory,
  owner: Owner,
): Promise<void> {
  // The inventory's ledger may be inferred, and only the linker may store such a ledger.
  const ledger = await readLedger(disk, dataFolder, worker);
  const strayUids = ledger?.strayUids ?? [];
  const tops = await Promise.all(paths.map(({ directory }) => disk.statEntry(directory)));
  if (strayUids.length === 0 && tops.every((top) => top?.uid === owner.uid)) return;
  const note = async (uids: number[] | undefined) => {
    try {
      if (ledger) await writeLedger(disk, dataFolder, worker, { ...ledger, strayUids: uids });
    } catch (error) {
      // A rollback must get its data back on a full disk too.
      if (!isNoSpace(error)) throw error;
    }
  };
  await note([...new Set([...strayUids, owner.uid])]);
  for (const { directory } of paths) await disk.transferTree(directory, owner, strayUids);
  if (missing.length === 0) await note(undefined);
}
