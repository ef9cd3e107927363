// Detects a full disk (ENOSPC) or an exhausted user quota (EDQUOT). Unlike the errors of a failed
// disk, both go away when space is freed.

import { statfsSync } from "node:fs";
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
export function freeBytesIn(folder: string): number {
  try {
    const { blocks, bavail, bsize } = statfsSync(folder);
    return blocks > 0 ? bavail * bsize : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
