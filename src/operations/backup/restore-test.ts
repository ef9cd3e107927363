// Proves that backups can be restored. It restores them into scratch space in the same way as
// `portal restore`, loads the result as a member does, and reads its whole history.

import { join } from "node:path";
import { systemClock } from "../../io/time/clock.ts";
import { TimeSlicer } from "../../io/time/time-slicer.ts";
import { databasePath } from "../../store/member/snapshot/database-swap.ts";
import { HashWalk } from "../../store/mvcc/hash/hash-walk.ts";
import { Store } from "../../store/mvcc/store.ts";
import { LsmDatabaseFiles } from "../../store/storage/lsm/lsm-database-files.ts";
import { BackupError } from "./backup-errors.ts";
import { Replayer } from "./replayer.ts";
import { findTarget, restoreChain } from "./restore-backups.ts";
import { type RestoreControls, withRestoreErrors } from "./restore-data-dir.ts";
import type { TargetFlags } from "./restore-target.ts";
import type { BackupResult } from "./save-backup.ts";
import type { Storages } from "./storages.ts";

export interface TestRequest extends TargetFlags, RestoreControls {
  readonly paths: readonly string[];
  readonly warn: (message: string) => void;
}

/** The restored member never starts, so nothing listens at this URL. */
const member = { name: "test", peerUrls: ["http://127.0.0.1:2380"] };
const cluster = { ...member, initialCluster: [member], clusterToken: "test", bumpRevision: 0 };

/**
 * Rejects with a BackupError if the backups are at fault, and otherwise with an OperationError.
 * Closing `storages` removes the restored directory.
 */
export function testRestore(storages: Storages, request: TestRequest): Promise<BackupResult> {
  return withRestoreErrors(async () => {
    const target = await findTarget(storages, request.paths, request, request.warn);
    const dataDir = await storages.scratch.newPath();
    await restoreChain(storages, target, { ...cluster, dataDir }, request);
    const file = target.chain.full.path;
    const backend = await new LsmDatabaseFiles().open(databasePath(join(dataDir, "member")));
    try {
      // The replayer loads the leases, users and members.
      const { store } = new Replayer(Store.open({}, { backend }));
      const revision = store.currentRevision;
      if (revision !== target.revision)
        throw new BackupError(`${file} restores revision ${revision}, not ${target.revision}`);
      const walk = store.hashWalk(0);
      const pace = new TimeSlicer(systemClock);
      while (walk instanceof HashWalk && walk.step()) await pace.rest();
      return { kind: "tested", file, revision, keys: store.keyCount };
    } finally {
      await backend.close();
    }
  });
}
