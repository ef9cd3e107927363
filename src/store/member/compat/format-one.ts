// Detects a data directory that belongs to a release with data format 1, which stored its database
// in LMDB.

import { join } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import { hasRecordLock } from "../../../io/lock/file-locks.ts";

/**
 * Rejects if a release with data format 1 is using the directory. Its directory lock is not visible
 * from another container, but LMDB's lock on `db-lock` is.
 */
export async function refuseOlderMember(dataDir: string): Promise<void> {
  if (!(await hasRecordLock(join(dataDir, "member", "db-lock")))) return;
  throw new StatusError(
    Status.FAILED_PRECONDITION,
    `Cannot open data directory ${dataDir}: an older Portal is using it, perhaps in another container. Stop that process, or choose another --data-dir.`,
  );
}
