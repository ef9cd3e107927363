// Which of the system's errors mean that a disk is full: for everybody (ENOSPC), or for this user (EDQUOT).
// Both pass when somebody makes room, unlike the errors of a disk that has failed.

import { statfsSync } from "node:fs";
import { constants } from "node:os";

export function isNoSpace(error: unknown): boolean {
  const { code, errno } = (error ?? {}) as NodeJS.ErrnoException;
  // Node 20 has no name for EDQUOT: its code is "Unknown system error -122".
  return code === "ENOSPC" || code === "EDQUOT" || errno === -constants.errno.EDQUOT;
}

/** What a user who is not root may still write there; infinite where the file system does not tell. */
export function freeBytesIn(folder: string): number {
  try {
    const { blocks, bavail, bsize } = statfsSync(folder);
    return blocks > 0 ? bavail * bsize : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
