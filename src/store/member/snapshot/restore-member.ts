// Creates a member's data directory from a Portal or etcd snapshot. The data is kept, but the
// cluster is new. Its members come from the flags, and its WAL holds only the entries that add
// them. Every member of the new cluster is restored from the same file.
//
// The member is built in a staging directory and renamed, so the target is never half restored. The
// staging directory is beside the target, or inside it if the target exists, because that may be a
// mount point or the only writable directory.

import { dirname, join, resolve, sep } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { lockDirectory } from "../../../io/lock/directory-lock.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ConfChange, ConfChangeType } from "../../../wire/generated/raft.ts";
import { EntryType } from "../../raft/types.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import { Wal, type WalEntry } from "../../wal/wal.ts";
import {
  findStaging,
  type StagingDependencies,
  stagingBeside,
  stagingName,
  withStaging,
} from "../disk/restore-staging.ts";
import {
  type BootstrapState,
  type NewClusterOptions,
  newClusterState,
} from "../membership/bootstrap.ts";
import { confStateOf, encodeConfState } from "../membership/conf-state.ts";
import { buildDatabase, type DatabaseEdit } from "./build-database.ts";
import { buildNextDatabase, installNextDatabase } from "./database-swap.ts";
import { ensurePlaceholder, isPlaceholder } from "./db-placeholder.ts";
import { restoreArchive } from "./restore-archive.ts";
import { snapshotFormatOf } from "./snapshot-format.ts";

/** Resolves to the path of a snapshot in either format, which it may write into `scratchFolder`. */
export type RestoreSource = (scratchFolder: string) => Promise<string>;

export interface RestoreOptions extends NewClusterOptions {
  /**
   * The directory to create. It must be missing or empty, or contain only a copy of the
   * placeholder.
   */
  readonly dataDir: string;
  /** The WAL directory, which must not exist yet. Defaults to <dataDir>/member/wal. */
  readonly walDir?: string | undefined;
  /** Describes the backup. It is recorded, so that a repeated command recognizes its own result. */
  readonly origin?: string;
  /** Accepts a directory that a finished restore with the same origin has created. */
  readonly skipsIfRestored?: boolean | undefined;
  /** Amount to add to the revision. If it is not 0, all history is also marked as compacted. */
  readonly bumpRevision: number;
}

export interface RestoreDependencies extends StagingDependencies {
  readonly databases: DatabaseFiles;
  readonly clock: Clock;
  /** Resolves a host name to one address. Rejects if the name cannot be resolved. */
  readonly lookUpHost: (name: string) => Promise<string>;
  /** Creates a symbolic link at `path`. */
  readonly linkFolder: (target: string, path: string) => Promise<void>;
  /** Receives the approximate number of bytes that have been imported from an etcd snapshot. */
  readonly onProgress?: (bytes: number) => void;
}

export interface RestoredMember {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/** Term of the entries that add a new cluster's initial members. */
const firstTerm = 1;
const originFile = join("member", "restored");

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
  const { dataDir, origin = "" } = options;
  const bootstrap = await newClusterState(options, dependencies.lookUpHost);
  await requireUnused(options, dependencies);
  const exists = await disk.exists(dataDir);
  const staging = exists ? join(dataDir, stagingName) : stagingBeside(dataDir);
  await withStaging(staging, dependencies, async (folder) => {
    for (const other of await findStaging(disk, dataDir))
      if (other !== staging) await withStaging(other, dependencies, async () => {});
    const staged = join(folder, "data");
    const log = stagedLogOf(options, staged);
    try {
      const path = await source(folder);
      await ensurePlaceholder(disk, join(staged, "member"));
      await restoreDatabase(path, { ...options, dataDir: staged }, dependencies, bootstrap);
      await disk.remove(log);
      await writeLog(disk, log, bootstrap);
      // The link lets the server find the WAL without --wal-dir.
      const walDir = separateWalDir(options);
      if (walDir) await dependencies.linkFolder(walDir, join(staged, "member", "wal"));
      await writeTextFile(disk, join(staged, originFile), origin, { durable: true });
      await disk.syncFolder(staged);
      // The directory may have been put to use during the restore.
      await requireUnused(
        { ...options, walDir: isNested(options) ? undefined : walDir },
        dependencies,
      );
      const replaced = join(dataDir, "member");
      if (await disk.exists(replaced)) await disk.rename(replaced, join(folder, "replaced"));
      const part = exists ? "member" : "";
      await disk.rename(join(staged, part), resolve(dataDir, part));
    } catch (error) {
      await disk.remove(log);
      throw error;
    }
    await finishRenames(disk, options);
  });
  return { memberId: bootstrap.memberId, clusterId: bootstrap.clusterId };
}

/**
 * Finishes a restore of the same origin that was killed after its rename, and resolves to true if
 * nothing is left to do. Rejects with a StatusError if the directory holds any other data.
 */
export async function finishEarlierRestore(
  options: RestoreOptions,
  dependencies: StagingDependencies,
): Promise<boolean> {
  const { disk } = dependencies;
  const { dataDir, origin } = options;
  if (origin && origin === (await readTextFile(disk, join(dataDir, originFile)))) {
    const [staging] = await findStaging(disk, dataDir);
    if (staging) await withStaging(staging, dependencies, () => finishRenames(disk, options));
    if (staging || options.skipsIfRestored) return true;
  }
  await requireUnused(options, dependencies);
  return false;
}

/** Makes the renamed data directory durable, and then renames a separate WAL into place. */
async function finishRenames(disk: Disk, options: RestoreOptions): Promise<void> {
  await makeDurableFolder(disk, options.dataDir);
  const walDir = separateWalDir(options);
  if (walDir === undefined) return;
  await disk.makeFolder(dirname(walDir));
  const log = stagedLogOf(options, options.dataDir);
  if (!(await disk.exists(walDir))) await disk.rename(log, walDir);
  // A WAL directory that contains the data directory exists already, so its files move one by one.
  for (const name of await disk.list(log)) await disk.rename(join(log, name), join(walDir, name));
  await makeDurableFolder(disk, walDir);
  await disk.remove(log);
  await disk.syncFolder(dirname(log));
}

function separateWalDir({ dataDir, walDir }: RestoreOptions): string | undefined {
  const path = walDir && resolve(walDir);
  return path === resolve(dataDir, "member", "wal") ? undefined : path;
}

/** Returns where the WAL is built while the data directory is at `root`. That is on its final disk. */
function stagedLogOf(options: RestoreOptions, root: string): string {
  const walDir = separateWalDir(options);
  if (walDir === undefined) return join(root, "member", "wal");
  return stagingBeside(isNested(options) ? join(root, "member", "wal") : walDir);
}

function isNested({ dataDir, walDir = dataDir }: RestoreOptions): boolean {
  const [data, log] = [resolve(dataDir) + sep, resolve(walDir) + sep];
  return data.startsWith(log) || log.startsWith(data);
}

async function requireUnused(
  { dataDir, walDir }: RestoreOptions,
  { disk, lockFolder = lockDirectory }: StagingDependencies,
): Promise<void> {
  if (await hasData(disk, dataDir))
    throw refusal(`data-dir ${JSON.stringify(dataDir)} not empty or could not be read`);
  // A running member with a separate --wal-dir has no data here until its first flush.
  const memberFolder = join(dataDir, "member");
  if (await disk.exists(memberFolder)) await (await lockFolder(dataDir, memberFolder)).release();
  if (walDir !== undefined && (await disk.exists(walDir)))
    throw refusal(`wal-dir ${JSON.stringify(walDir)} exists`);
}

/**
 * The placeholder is not data. An attempt to restore a copy of member/snap/db, by hand or with
 * etcdutl, leaves only that file. Portal 0.2.0 downloaded its backups into member/restore.tmp.
 */
async function hasData(disk: Disk, dataDir: string): Promise<boolean> {
  const levels = [["member", stagingName, "lost+found"], ["snap", "restore.tmp"], ["db"]];
  let path = dataDir;
  for (const [name = "", ...ignored] of levels) {
    const names = (await disk.list(path)).filter((each) => !ignored.includes(each));
    // An empty `member` may be a mount point or a link, which a rename must not replace.
    if (names.length !== 1 || names[0] !== name) return names.length > 0 || path !== dataDir;
    path = join(path, name);
  }
  return !(await isPlaceholder(disk, path));
}

async function restoreDatabase(
  path: string,
  { dataDir, bumpRevision }: RestoreOptions,
  { disk, databases, clock, onProgress }: RestoreDependencies,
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
    else await buildDatabase({ disk, path, backend, clock, edit, onProgress });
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
