// Takes bytes away from the front of a file to which others append, without losing one: the kernel shifts what follows,
// between two of their writes. Node has no call for that, but util-linux has a program. On Linux with ext4 or XFS.

import { join } from "node:path";
import type { Disk } from "../../io/disk/disk.ts";
import type { Processes } from "../../io/process/processes.ts";

/** `bytes`: whole blocks, and less than there are. False: it is as it was. */
export type CutFront = (path: string, bytes: number) => Promise<boolean>;

/** What ext4 and XFS have unless they were told otherwise: then the trial fails. */
export const blockBytes = 4_096;

const timeoutMs = 60_000;

export function systemCutFront(processes: Pick<Processes, "run">): CutFront {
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
      return false; // There is no such program.
    }
  };
}

/** Whether it can be done to files in this folder, found out with one that nobody needs. Undefined: no room for that. */
export async function canCutFront(
  folder: string,
  { disk, cutFront }: { readonly disk: Disk; readonly cutFront: CutFront },
): Promise<boolean | undefined> {
  const path = join(folder, "log.trial");
  try {
    await disk.remove(path);
    const file = await disk.open(path, "create-exclusive");
    try {
      await file.write(Buffer.alloc(blockBytes + 1), 0, blockBytes + 1, 0);
      return (await cutFront(path, blockBytes)) && (await file.size()) === 1;
    } finally {
      await file.close();
    }
  } catch {
    return undefined;
  } finally {
    // The answer holds also when the trial file stays behind.
    await disk.remove(path).catch(() => undefined);
  }
}
