// Verifies an archive's checksums, structure and rows, and reports its contents. Corruption is
// reported as a BackupError that names the file.

import { stat } from "node:fs/promises";
import { latin1Bytes } from "../../base/bytes.ts";
import { StatusError } from "../../base/status.ts";
import { storageVersionIn } from "../../base/versions.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { MetaKey } from "../../store/member/apply/state-machine.ts";
import { Membership } from "../../store/member/membership/membership.ts";
import { checkArchiveContents } from "../../store/member/snapshot/check-archive-contents.ts";
import { verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import { KeyCounts } from "../../store/mvcc/tables/key-counts.ts";
import { readMetadata } from "../../store/mvcc/tables/meta-table.ts";
import type { TableName, Tables } from "../../store/storage/backend.ts";
import { DatabaseDamagedError } from "../../store/storage/errors.ts";
import { inspectArchive } from "../../store/storage/lsm/archive.ts";
import { BackupError } from "./backup-errors.ts";
import type { SnapshotContents } from "./check-database.ts";
import { storedHash } from "./full-backup.ts";
import { sha256Bytes } from "./increment-format.ts";

export interface ArchiveReport extends SnapshotContents {
  readonly sha256: string;
  readonly storageVersion: string;
}

export async function checkArchive(disk: Disk, path: string): Promise<ArchiveReport> {
  try {
    // Check the blocks before the SHA-256, because a block checksum locates the corruption.
    const contents = await inspectArchive({ disk, path }, contentsOf);
    const sha256 = await storedHash(disk, path);
    await verifyFileHash(disk, path, false);
    return { sha256, sizeBytes: (await stat(path)).size - sha256Bytes, ...contents };
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    throw new BackupError(
      error instanceof DatabaseDamagedError
        ? error.finding
        : `cannot use ${path}: ${error.message}`,
      "use another copy of the file, or another backup",
    );
  }
}

function contentsOf(tables: Tables) {
  checkArchiveContents(tables);
  const { revision, scheduledCompaction } = readMetadata(tables);
  const { clusterVersion } = new Membership(tables.get("meta", latin1Bytes(MetaKey.members)));
  return {
    revision,
    compactRevision: Math.max(0, scheduledCompaction),
    liveKeys: new KeyCounts(tables).total,
    leases: countRows(tables, "lease"),
    users: countRows(tables, "authUsers"),
    roles: countRows(tables, "authRoles"),
    storageVersion: storageVersionIn(clusterVersion),
  };
}

function countRows(tables: Tables, table: TableName): number {
  let rows = 0;
  tables.scan(table, {}, () => {
    rows++;
    return undefined;
  });
  return rows;
}
