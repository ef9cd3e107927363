// Reads and opens a WAL in one step, without the repairs that a member attempts in between.

import { recover, type WalRecovered, type WalStart } from "../recover.ts";
import { Wal, type WalDependencies, type WalOptions } from "../wal.ts";

/** Rejects with WalCorruptError if the log is damaged. Without `from`, it returns all entries. */
export async function openWal(
  options: WalOptions & { readonly from?: WalStart | undefined },
  dependencies: WalDependencies,
): Promise<{ wal: Wal; recovered: WalRecovered }> {
  const contents = await recover(dependencies.disk, options.folder, options.from);
  return { wal: await Wal.resume(options, dependencies, contents), recovered: contents.recovered };
}
