// Raises the revision of a stopped member that is alone in its cluster. Its ids and its term stay.
//
// The change bypasses the log, so a replay from its start, as after the loss of the database, would
// return to the old revisions. The log is therefore cut at the database's position.

import { join } from "node:path";
import { assert } from "../../../../base/assert.ts";
import { latin1Bytes } from "../../../../base/bytes.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import { readMetadata } from "../../../mvcc/tables/meta-table.ts";
import { WriteBatch } from "../../../storage/backend.ts";
import { LsmDatabaseFiles } from "../../../storage/lsm/lsm-database-files.ts";
import { recover } from "../../../wal/recover.ts";
import { appliedOf, MetaKey } from "../../apply/state-machine.ts";
import { Membership } from "../../membership/membership.ts";
import { databasePath } from "../../snapshot/database-swap.ts";
import { raiseRevision } from "../../snapshot/restore-archive.ts";
import { bumpedRevision } from "../../snapshot/revision-limits.ts";
import { removeBroken } from "../log/repair-log.ts";
import { rewriteLog } from "../log/rewrite-log.ts";

/**
 * Adds `bump` to the revision, and marks all history as compacted. The member must have stopped
 * cleanly. The change is not atomic, so the caller must discard the directory after a failure.
 */
export async function raiseMemberRevision(disk: Disk, dataDir: string, bump: number) {
  const memberFolder = join(dataDir, "member");
  const folder = join(memberFolder, "wal");
  const backend = await new LsmDatabaseFiles().open(databasePath(memberFolder));
  try {
    const members = new Membership(backend.get("meta", latin1Bytes(MetaKey.members))).list();
    assert(members.length === 1, "another member would keep the old revision");
    const start = appliedOf(backend);
    const { nodeId, clusterId, entries, hardState } = (await recover(disk, folder, start))
      .recovered;
    assert(hardState !== undefined, "a member that has run has a hard state");
    const batch = new WriteBatch();
    raiseRevision(batch, bumpedRevision(readMetadata(backend).revision, bump));
    await backend.commit(batch);
    await rewriteLog(disk, folder, {
      metadata: { nodeId, clusterId },
      start,
      entries,
      hardState: { ...hardState, commit: Math.max(hardState.commit, start.index) },
    });
    // A repair would otherwise take entries from the old segments.
    await removeBroken(disk, folder, 0);
  } finally {
    await backend.close();
  }
}
