// Implements --bbolt-on-stop: leaves a data directory that etcd and its tools can open. The WAL has
// etcd's format already, so a stopping member adds the rest:
//
// - The database, as member/snap/db.
// - A snapshot record at the database's index, so that etcd reads no earlier entry.
// - The .snap file for that record. etcd 3.5 and 3.6, and Gardener's check of the WAL, would otherwise
//   read the log from index 0, which may have been released.
//
// Invariant: bbolt can open member/snap/db only while the file is complete and no member has run
// since. The writer makes it valid in its last step, and the next start turns it into the placeholder
// before the replica starts. A crash therefore never leaves an outdated copy that looks current.
//
// The file is overwritten in place, because a tool may have opened it and be waiting for its lock.
// After a rename, that tool would read the placeholder, and Gardener's would delete the directory.
//
// Portal's own database stays. The next start keeps it unless etcd has applied an entry to the file.
// In that case it takes the directory over again (see adopt-etcd-data.ts).

import { join } from "node:path";
import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { writeTextFile } from "../../../io/disk/text-file.ts";
import { ConfState, Snapshot, SnapshotFile } from "../../../wire/generated/raft.ts";
import { encodeConfState } from "../membership/conf-state.ts";
import type { MemberDependencies, MemberOptions } from "../replica/member-options.ts";
import type { MemberReplica } from "../replica/member-replica.ts";
import type { Takeover } from "../snapshot/adopt-etcd-data.ts";
import { ensurePlaceholder, etcdDatabasePath, isPlaceholder } from "../snapshot/db-placeholder.ts";
import { type DatabaseFileInfo, writeDatabaseFile } from "../snapshot/write-database-file.ts";

const maxQuotaShare = 0.8;

/**
 * Call it after the replica has closed, and before its log and store do. Never rejects, because the
 * member's own data is complete. A failure is logged and leaves the placeholder.
 */
export async function writeAtStop(
  replica: MemberReplica,
  takeover: Takeover | undefined,
  { dataDir, writesBboltOnStop }: MemberOptions,
  { disk, clock, logger }: MemberDependencies,
): Promise<void> {
  if (!writesBboltOnStop || dataDir === undefined || replica.failure) return;
  // An unfinished takeover leaves etcd's own database.
  if (takeover?.isFinished === false) return;
  const { store } = replica;
  const { log } = replica.repairParts;
  const memberFolder = join(dataDir, "member");
  const path = etcdDatabasePath(memberFolder);
  const lines = logger?.named("node/snapshot/write-at-stop");
  const startedMs = clock.now();
  try {
    checkFitForEtcd(replica);
    await ensurePlaceholder(disk, memberFolder);
    if (!(await isPlaceholder(disk, path)))
      throw new Error("another program has replaced the file");
    const snapshot = store.snapshot();
    const written = writeDatabaseFile({ snapshot, disk, path, clock, isAtStop: true });
    const info = await written.finally(() => snapshot.close());
    await log.saveSnapshot({ ...info, confState: encodeConfState(info.confState) });
    // etcd ignores a record beyond the commit index, which Portal otherwise writes lazily. The WAL
    // keeps a higher one, which it has if the last entries changed nothing.
    const { term, vote } = replica.raftStatus();
    await log.append([], { term, vote, commit: info.index }, true);
    await writeSnapFile(disk, join(memberFolder, "snap"), info);
    const took = formatDuration(clock.now() - startedMs);
    lines?.info("wrote the database in etcd's format", { path, revision: info.revision, took });
    // bbolt's pages can take twice the space, and etcd's quota limits the size of the file.
    if (info.sizeBytes > maxQuotaShare * replica.status().quotaBytes) {
      const hint = `before you start etcd here, set --quota-backend-bytes=${2 * info.sizeBytes} or more on all members, or etcd may refuse writes`;
      lines?.warn("etcd needs a larger quota for this database", { size: info.sizeBytes, hint });
    }
  } catch (error) {
    const hint =
      "no data is lost, but only Portal can open the directory until its next clean stop";
    lines?.error("failed to write the database in etcd's format", { path, error, hint });
    await ensurePlaceholder(disk, memberFolder).catch(() => {}); // The next start tries again.
  }
}

/** etcd knows nothing of a repair, so it would vote with a log in doubt and serve damaged data. */
function checkFitForEtcd({ store, repairParts }: MemberReplica): void {
  if (repairParts.raw.doubt || repairParts.containment.damage || store.unapplied)
    throw new Error("the member has not finished repairing its data");
  if (store.consistentIndex === 0) throw new Error("the member has no data yet");
}

/** Writes the only .snap file in `folder`. Earlier ones refer to records that etcd no longer needs. */
async function writeSnapFile(disk: Disk, folder: string, info: DatabaseFileInfo): Promise<void> {
  const { index, term, v2Store } = info;
  const confState = ConfState.decode(encodeConfState(info.confState));
  const data = Snapshot.encode({ data: v2Store, metadata: { confState, index, term } }).finish();
  const crc = updateCrc32c(0, data, 0, data.length);
  const name = `${[term, index].map((part) => part.toString(16).padStart(16, "0")).join("-")}.snap`;
  const bytes = SnapshotFile.encode({ crc, data }).finish();
  await writeTextFile(disk, join(folder, name), bytes, { durable: true });
  for (const other of await disk.list(folder))
    if (other.endsWith(".snap") && other !== name) await disk.remove(join(folder, other));
}
