// Replaces the log of a member that finds it damaged or deleted while it runs. Such a member still has
// everything that it has promised: the entries that it has not flushed, its term and its vote are all
// in memory. The new log therefore needs no peer and leaves no doubt, even if every member has lost
// its log at the same moment.
//
// Invariant: the new log has every entry after the database's position that the old one had when the
// member last acknowledged anything. `LogStorage` holds exactly the entries whose write has completed,
// and a stopped Raft loop acknowledges no later write.

import { assert } from "../../../../base/assert.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../../io/disk/durable-folder.ts";
import { noAbsences } from "../../../raft/doubt/absences.ts";
import { finishRebuild, type LogContents, rebuildLog } from "../../../wal/create-log.ts";
import { listSegments } from "../../../wal/recover.ts";
import { readVoteRecord } from "../../log/vote-record.ts";
import type { MemberReplica } from "../../replica/member-replica.ts";
import { writeAbsences } from "./absence-files.ts";
import { removeBroken } from "./repair-log.ts";

/**
 * Returns the log of a closed replica after its last flush. Returns undefined if memory does not reach
 * back to that flush, or if the log was incomplete before.
 */
export function logInMemory(replica: MemberReplica): LogContents | undefined {
  const { storage, raw } = replica.repairParts;
  const index = replica.store.consistentIndex;
  const term = storage.term(index);
  const { hardState } = storage.initialState();
  if (term === undefined || raw.doubt || hardState.term === 0) return undefined;
  assert(replica.isStopped, "a running replica could acknowledge entries that the new log lacks");
  const entries = storage.entries(index + 1, storage.lastIndex() + 1, Number.POSITIVE_INFINITY);
  assert(entries !== undefined, "the entries after a known term must be in memory");
  const commit = Math.max(index, Math.min(hardState.commit, storage.lastIndex()));
  return {
    metadata: { nodeId: replica.memberId, clusterId: replica.clusterId },
    start: { index, term },
    entries,
    hardState: { ...hardState, commit },
  };
}

/** Replaces whatever is left in the WAL directory. It can be repeated after any failure. */
export async function rewriteLog(disk: Disk, folder: string, log: LogContents): Promise<void> {
  await makeDurableFolder(disk, folder);
  await finishRebuild(disk, folder);
  await removeBroken(disk, folder, 0);
  // The directory may have been replaced with a copy, whose record lacks a voter's return.
  await writeAbsences(disk, folder, noAbsences);
  const last = (await listSegments(disk, folder)).at(-1);
  const sequence = Math.max(
    last?.sequence ?? 0,
    (await readVoteRecord(disk, folder))?.sequence ?? 0,
  );
  await rebuildLog(disk, folder, sequence + 1, log);
}
