// Detects a data directory that belongs to a release with data format 1, which stored its database
// in LMDB.

import { join } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import { hasRecordLock } from "../../../io/lock/file-locks.ts";
import { isLmdbFile } from "../../storage/compat/lmdb-file.ts";
import { databasePath } from "../snapshot/database-swap.ts";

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

/**
 * Returns true if starting would convert a format 1 (LMDB) database. Returns false for an
 * unreadable file, whose error is reported when it is opened.
 */
export function hasOlderData(dataDir: string, disk: Disk): Promise<boolean> {
  return withFile(disk, databasePath(join(dataDir, "member")), "read", isLmdbFile).catch(
    () => false,
  );
}
