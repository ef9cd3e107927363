// Removes bytes from the start of a file while other processes append to it. The kernel does this
// atomically between two writes, so no data is lost. Node has no API for it, so this module runs
// util-linux's `fallocate`. It requires Linux with ext4 or XFS.

import { join } from "node:path";
import type { Disk } from "../../../../io/disk/disk.ts";
import { withFile } from "../../../../io/disk/with-file.ts";
import type { Processes } from "../../../../io/process/processes.ts";

/**
 * Removes the first `bytes` of a file, which must be a multiple of the block size and less than the
 * file's size. Resolves to false if the file is unchanged.
 */
export type CollapseRange = (path: string, bytes: number) => Promise<boolean>;

/**
 * Default block size of ext4 and XFS. With a larger block size, `canCollapseRange` returns false.
 */
export const blockBytes = 4_096;

const timeoutMs = 60_000;

export function systemCollapseRange(processes: Pick<Processes, "run">): CollapseRange {
  return async (path, bytes) => {
    const command = [
      "fallocate",
      "--collapse-range",
      "--offset",
      "0",
      "--length",
      `${bytes}`,
      path,
    ];
    const environment = { PATH: process.env.PATH ?? "/usr/bin:/bin" };
    try {
      const end = await processes.run({ command, environment, timeoutMs });
      return end.exitCode === 0;
    } catch {
      return false; // `fallocate` is not installed.
    }
  };
}

/**
 * Tests with a scratch file whether the directory's file system can collapse ranges. Returns
 * undefined if that file cannot be written.
 */
export async function canCollapseRange(
  folder: string,
  { disk, collapseRange }: { readonly disk: Disk; readonly collapseRange: CollapseRange },
): Promise<boolean | undefined> {
  const path = join(folder, "log.trial");
  try {
    await disk.remove(path);
    return await withFile(disk, path, "create-exclusive", async (file) => {
      await file.write(Buffer.alloc(blockBytes + 1), 0, blockBytes + 1, 0);
      return (await collapseRange(path, blockBytes)) && (await file.size()) === 1;
    });
  } catch {
    return undefined;
  } finally {
    // The result is valid even if the scratch file cannot be removed.
    await disk.remove(path).catch(() => undefined);
  }
}
