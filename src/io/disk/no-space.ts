// Detects a full disk (ENOSPC) or an exhausted user quota (EDQUOT). Unlike the errors of a failed
// disk, both go away when space is freed.

import type { StatsFs } from "node:fs";
import { statfs } from "node:fs/promises";
import { constants } from "node:os";

export function isNoSpace(error: unknown): boolean {
  const { code, errno } = (error ?? {}) as NodeJS.ErrnoException;
  // Node 20 has no name for EDQUOT: its code is "Unknown system error -122".
  return code === "ENOSPC" || code === "EDQUOT" || errno === -constants.errno.EDQUOT;
}

/**
 * Returns the bytes available to a non-root user on the directory's file system, or Infinity if
 * that is unknown.
 */
export async function freeBytesIn(
  folder: string,
  read: (folder: string) => StatsFs | Promise<StatsFs> = statfs,
): Promise<number> {
  try {
    const { blocks, bavail, bsize } = await read(folder);
    return blocks > 0 ? bavail * bsize : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
