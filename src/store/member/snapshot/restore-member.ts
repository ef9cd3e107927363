// Creates a member's data directory from a Portal or etcd snapshot. The data is kept, but the
// cluster is new. Its members come from the flags, and its WAL holds only the entries that add
// them. Every member of the new cluster is restored from the same file.
//
// The WAL is written last. The server rejects a directory without one, so it never starts from an
// interrupted restore.

import { join } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ConfChange, ConfChangeType } from "../../../wire/generated/raft.ts";
import { EntryType } from "../../raft/types.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import { Wal, type WalEntry } from "../../wal/wal.ts";
import { lockMemberFolders } from "../member-folders.ts";
import {
  type BootstrapState,
  type NewClusterOptions,
  newClusterState,
} from "../membership/bootstrap.ts";
import { confStateOf, encodeConfState } from "../membership/conf-state.ts";
import { buildDatabase, type DatabaseEdit } from "./build-database.ts";
import { buildNextDatabase, installNextDatabase } from "./database-swap.ts";
import { ensurePlaceholder, isPlaceholder } from "./db-placeholder.ts";
import { verifyFileHash } from "./file-hash.ts";
import { restoreArchive } from "./restore-archive.ts";
import { snapshotFormatOf } from "./snapshot-format.ts";

/**
 * The path of a snapshot in either format, or a function that writes one into a scratch directory
 * and resolves to its path. The scratch directory is inside the new data directory, the one place
 * that is known to be writable.
 */
export type RestoreSource = string | ((scratchFolder: string) => Promise<string>);

export interface RestoreOptions extends NewClusterOptions {
  /**
   * The directory to create. It must be missing or empty, or contain only a copy of the
   * placeholder.
   */
  readonly dataDir: string;
  /** The WAL directory, which must not exist yet. Defaults to <dataDir>/member/wal. */
  readonly walDir?: string | undefined;
  /**
   * Skips the SHA-256 check. This allows a file without a hash, such as one copied from etcd's data
   * directory.
   */
  readonly skipHashCheck: boolean;
  /** Amount to add to the revision. If it is not 0, all history is also marked as compacted. */
  readonly bumpRevision: number;
}

export interface RestoreDependencies {
  readonly disk: Disk;
  readonly databases: DatabaseFiles;
  readonly clock: Clock;
  /** Resolves a host name to one address. Rejects if the name cannot be resolved. */
  readonly lookUpHost: (name: string) => Promise<string>;
}

export interface RestoredMember {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/** Term of the entries that add a new cluster's initial members. */
const firstTerm = 1;

/**
 * Restores a snapshot into a new data directory. On failure, removes what it created and rejects
 * with a StatusError.
 */
export async function restoreMember(
  source: RestoreSource,
  options: RestoreOptions,
  dependencies: RestoreDependencies,
): Promise<RestoredMember> {
  const { disk } = dependencies;
  const { dataDir, walDir } = options;
  const bootstrap = await newClusterState(options, dependencies.lookUpHost);
  const hadPlaceholder = await hasOnlyPlaceholder(disk, dataDir);
  if (hadPlaceholder) {
    // Check the lock, because a running member with a separate --wal-dir looks the same until its
    // first flush.
    await (await lockMemberFolders(dataDir, undefined, dependencies)).release();
  } else if ((await disk.list(dataDir)).length > 0) {
    throw refusal(`data-dir ${JSON.stringify(dataDir)} not empty or could not be read`);
  }
  if (walDir !== undefined && (await disk.exists(walDir))) {
    throw refusal(`wal-dir ${JSON.stringify(walDir)} exists`);
  }
  if (typeof source === "string") {
    // This goes first because a file that is not a snapshot at all would otherwise be reported as lacking its hash.
    await snapshotFormatOf(disk, source);
    await verifyFileHash(disk, source, options.skipHashCheck);
  }
  const memberFolder = join(dataDir, "member");
  const walFolder = walDir ?? join(memberFolder, "wal");
  const scratchFolder = join(memberFolder, "restore.tmp");
  const created = (await disk.exists(dataDir)) ? memberFolder : dataDir;
  await makeDurableFolder(disk, memberFolder);
  try {
    // With the placeholder and no log, an interrupted restore cannot be mistaken for a new member.
    await ensurePlaceholder(disk, memberFolder);
    await disk.makeFolder(scratchFolder);
    const path = typeof source === "string" ? source : await source(scratchFolder);
    await restoreDatabase(path, options, dependencies, bootstrap);
    await disk.remove(scratchFolder);
    await writeLog(disk, walFolder, bootstrap);
    await disk.syncFolder(memberFolder);
  } catch (error) {
    await disk.remove(created);
    await disk.remove(walFolder);
    if (hadPlaceholder) await ensurePlaceholder(disk, memberFolder).catch(() => {});
    throw error;
  }
  return { memberId: bootstrap.memberId, clusterId: bootstrap.clusterId };
}

/**
 * Returns true if the directory contains only the placeholder. An attempt to restore a copy of
 * member/snap/db, by hand or with etcdutl, leaves it in that state.
 */
async function hasOnlyPlaceholder(disk: Disk, dataDir: string): Promise<boolean> {
  let path = dataDir;
  for (const name of ["member", "snap", "db"]) {
    const names = await disk.list(path).catch(() => []);
    if (names.length !== 1 || names[0] !== name) return false;
    path = join(path, name);
  }
  return isPlaceholder(disk, path);
}

async function restoreDatabase(
  path: string,
  { dataDir, bumpRevision }: RestoreOptions,
  { disk, databases, clock }: RestoreDependencies,
  { founders, members }: BootstrapState,
): Promise<void> {
  const memberFolder = join(dataDir, "member");
  const edit: DatabaseEdit = {
    point: { index: founders.length, term: firstTerm, confState: confStateOf(members) },
    members,
    bumpRevision,
  };
  await buildNextDatabase(databases, memberFolder, async (backend) => {
    if ((await snapshotFormatOf(disk, path)) === "archive")
      await restoreArchive(backend, { disk, path }, edit);
    else await buildDatabase({ disk, path, backend, clock, edit });
  });
  await installNextDatabase(databases, memberFolder);
}

/**
 * Creates a WAL in which the entries that add the initial members are committed and covered by a
 * snapshot record.
 */
async function writeLog(
  disk: Disk,
  folder: string,
  { memberId, clusterId, founders, members }: BootstrapState,
): Promise<void> {
  const entries: WalEntry[] = founders.map(({ id, context }, i) => ({
    term: firstTerm,
    index: i + 1,
    type: EntryType.confChange,
    data: ConfChange.encode({
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: id,
      context,
    }).finish(),
  }));
  const index = entries.length;
  const vote = founders[0]?.id ?? 0n;
  const wal = await Wal.create({ folder, nodeId: memberId, clusterId }, { disk });
  try {
    await wal.append(entries, { term: firstTerm, vote, commit: index }, true);
    const confState = encodeConfState(confStateOf(members));
    await wal.saveSnapshot({ index, term: firstTerm, confState });
  } finally {
    await wal.close();
  }
}

function refusal(message: string): StatusError {
  return new StatusError(Status.FAILED_PRECONDITION, message);
}
