// Creates a member's data directory from a snapshot.

import { symlink } from "node:fs/promises";
import { join, resolve } from "node:path";
import { OperationError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemHostNames } from "../../io/dns/host-names.ts";
import { systemClock } from "../../io/time/clock.ts";
import {
  type RestoredMember,
  type RestoreOptions,
  type RestoreSource,
  restoreMember,
} from "../../store/member/snapshot/restore-member.ts";
import { DatabaseDamagedError } from "../../store/storage/errors.ts";
import { LsmDatabaseFiles } from "../../store/storage/lsm/lsm-database-files.ts";

/** On failure, it leaves nothing behind and rejects with an OperationError. */
export async function restoreDataDir(
  options: RestoreOptions,
  source: RestoreSource,
): Promise<RestoredMember> {
  const { dataDir, walDir } = options;
  try {
    const restored = await restoreMember(source, options, {
      disk: systemDisk,
      databases: new LsmDatabaseFiles(),
      clock: systemClock,
      lookUpHost: async (name) => (await systemHostNames.addressesOf(name))[0] as string,
    });
    // Link the WAL into the data directory, so that the server finds it without --wal-dir. On
    // Windows, a junction needs no privilege. Other systems ignore the type.
    if (walDir !== undefined)
      await symlink(resolve(walDir), join(dataDir, "member", "wal"), "junction");
    return restored;
  } catch (error) {
    if (error instanceof DatabaseDamagedError) {
      throw new OperationError(error.finding, "use another copy of the file, or another backup");
    }
    if (error instanceof StatusError) throw new OperationError(error.message);
    const isSystemError = error instanceof Error && "code" in error;
    if (isSystemError) throw new OperationError(`cannot restore: ${error.message}`);
    throw error;
  }
}
