// Restores an archive as the database of a new cluster. The archive's files are used unchanged, and
// one commit on top replaces the old cluster's metadata.
//
// Invariant: the result answers every request like the database that `buildDatabase` creates from
// the same state.

import { assert } from "../../../base/assert.ts";
import { emptyBytes, encodeUint64, latin1Bytes } from "../../../base/bytes.ts";
import { withoutDeadline } from "../../lease/lease.ts";
import { leaseClockRows } from "../../lease/lessor.ts";
import { ChunkWriter } from "../../mvcc/import-export/chunk-writer.ts";
import { deleteDigests } from "../../mvcc/tables/chunk-digests.ts";
import { metaKeys, readMetadata } from "../../mvcc/tables/meta-table.ts";
import { type Backend, WriteBatch } from "../../storage/backend.ts";
import { type ArchiveLocation, inspectArchive } from "../../storage/lsm/archive.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { encodeConfState } from "../membership/conf-state.ts";
import { Membership } from "../membership/membership.ts";
import type { DatabaseEdit } from "./build-database.ts";
import { checkArchiveContents } from "./check-archive-contents.ts";
import { bumpedRevision } from "./revision-limits.ts";

/**
 * Restores the archive into `backend`, which must be empty. Rejects with a StatusError if the
 * archive is corrupt.
 */
export async function restoreArchive(
  backend: Backend,
  archive: ArchiveLocation,
  edit: DatabaseEdit,
): Promise<void> {
  assert(
    backend.readArchive !== undefined,
    "an archive can only be restored into an on-disk database",
  );
  await inspectArchive(archive, checkArchiveContents);
  await backend.readArchive(archive.path);
  const { revision, scheduledCompaction } = readMetadata(backend);
  const batch = new WriteBatch();
  replaceCluster(backend, batch, edit);
  renewLeases(backend, batch);
  if (edit.bumpRevision > 0) {
    // A store is at revision 1 before its first change.
    const lastRevision = Math.max(revision > 1 ? revision : 0, scheduledCompaction);
    raiseRevision(batch, bumpedRevision(lastRevision, edit.bumpRevision));
  }
  // The check of an archive does not cover its digests, so the next compaction rebuilds them.
  batch.delete("meta", metaKeys.digestedCompaction);
  for (let next = deleteDigests(backend, batch); next; ) next = deleteDigests(backend, batch, next);
  await backend.commit(batch);
}

function replaceCluster(backend: Backend, batch: WriteBatch, { members, point }: DatabaseEdit) {
  const membership = new Membership(backend.get("meta", latin1Bytes(MetaKey.members)));
  const { clusterVersion, downgrade } = membership;
  membership.restore({ members, removed: [] });
  membership.setClusterVersion(clusterVersion);
  membership.setDowngrade(downgrade);
  batch.put("meta", latin1Bytes(MetaKey.members), membership.encode());
  batch.put("meta", latin1Bytes(MetaKey.term), Buffer.from(String(point.term)));
  batch.put("meta", latin1Bytes(MetaKey.confState), encodeConfState(point.confState));
  batch.put("meta", metaKeys.consistentIndex, encodeUint64(point.index));
}

/**
 * Removes the stored lease deadlines, so that the age of the backup does not count against the
 * leases.
 */
function renewLeases(backend: Backend, batch: WriteBatch): void {
  for (const name of leaseClockRows) batch.delete("meta", name);
  backend.scan("lease", {}, (id, row) => {
    batch.put("lease", id, withoutDeadline(row), row.length);
    return undefined;
  });
}

/**
 * Records the bumped revision as a change without a key, as etcdutl does, and marks all history as
 * compacted.
 */
export function raiseRevision(batch: WriteBatch, revision: number): void {
  const chunks = new ChunkWriter();
  chunks.add(emptyBytes, 0, 0, revision, 0, false, undefined);
  chunks.close();
  for (const { key, value } of chunks.take()) batch.put("history", key, value);
  batch.put("meta", metaKeys.revision, encodeUint64(revision));
  batch.put("meta", metaKeys.scheduledCompaction, encodeUint64(revision));
}
