// Makes a snapshot from the data directory of a stopped member, whether Portal or etcd wrote it.
//
// The database lags behind the log, so the snapshot needs the recovery of a normal start: finish an
// interrupted snapshot installation, convert an older format, replay the log. Those steps write, so
// they run on a copy of the database. Invariant: the source directory is only read. Hard links
// would not be a safe copy, because the storage engine truncates large files before it removes
// them.
//
// The whole log is replayed, including entries beyond the recorded commit index. That index is
// written lazily, so after a crash the last acknowledged writes lie beyond it. A sole voter commits
// all of these entries when it restarts. In a cluster, some of them may never have reached a
// quorum, so the result reports how many are in doubt.

import { constants } from "node:fs";
import { copyFile, symlink } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { Status, StatusError } from "../../base/status.ts";
import { isDirectory } from "../../io/disk/directory-access.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { diskWithoutSync } from "../../io/disk/disk-without-sync.ts";
import type { DirectoryLock } from "../../io/lock/directory-lock.ts";
import { oldHeapBytes } from "../../io/runtime/process-stats.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { appliedTermOf } from "../../store/member/apply/state-machine.ts";
import { refuseOlderMember } from "../../store/member/compat/format-one.ts";
import { lastSegmentIn, lockMemberFolders } from "../../store/member/disk/member-folders.ts";
import { adoptEtcdData, isUsedByEtcd } from "../../store/member/snapshot/adopt-etcd-data.ts";
import {
  databasePath,
  finishInstall,
  nextDatabasePath,
} from "../../store/member/snapshot/database-swap.ts";
import {
  etcdDatabasePath,
  isPlaceholder,
  lonePlaceholderError,
} from "../../store/member/snapshot/db-placeholder.ts";
import { appendHash } from "../../store/member/snapshot/file-hash.ts";
import type { SnapshotFormat } from "../../store/member/snapshot/snapshot-files.ts";
import { snapshotWriters } from "../../store/member/snapshot/write-database-file.ts";
import { Store } from "../../store/mvcc/store.ts";
import { LsmDatabaseFiles } from "../../store/storage/lsm/lsm-database-files.ts";
import { tablesFolderOf } from "../../store/storage/lsm/version-set.ts";
import { WalCorruptError } from "../../store/wal/errors.ts";
import { recover, type WalRecovered } from "../../store/wal/recover.ts";
import { Replayer } from "./replayer.ts";

export interface StoppedMember {
  readonly dataDir: string;
  /** The member's --wal-dir, if it had one. */
  readonly walDir?: string | undefined;
  /** Reads the database alone, for a member whose log is lost or damaged. The latest writes may be missing. */
  readonly skipWal?: boolean | undefined;
  /** Makes a snapshot that etcd 3.5 and 3.6 accept too. */
  readonly omitsVersions?: boolean | undefined;
}

export interface StoppedMemberSnapshot {
  /** A durable file that ends with its SHA-256, like a snapshot saved from a running member. */
  readonly path: string;
  /** How many of the replayed entries are not known to be committed. */
  readonly uncommittedEntries: number;
}

/**
 * Writes the snapshot into `scratchFolder`, which needs room for a copy of the database as well, and which the caller
 * removes. Rejects with FAILED_PRECONDITION if the member is running.
 */
export async function snapshotStoppedMember(
  member: StoppedMember,
  format: SnapshotFormat,
  scratchFolder: string,
): Promise<StoppedMemberSnapshot> {
  const source = join(member.dataDir, "member");
  const copy = join(resolve(scratchFolder), "member");
  const path = join(scratchFolder, "snapshot");
  const logFolder = await findLog(member, source);
  const lock = await lockStopped(member, source, logFolder);
  try {
    await copyDatabase(source, copy);
    const { store, log } = await openCopy(copy, logFolder);
    try {
      const uncommittedEntries = log ? await replay(store, log, source) : 0;
      if (store.consistentIndex === 0) {
        throw new StatusError(Status.NOT_FOUND, `Cannot read ${source}: it holds no data.`);
      }
      const snapshot = store.snapshot();
      const { omitsVersions } = member;
      const dependencies = { snapshot, disk: diskWithoutSync(disk), path, clock, omitsVersions };
      await snapshotWriters[format](dependencies).finally(() => snapshot.close());
      await appendHash(disk, path);
      return { path, uncommittedEntries };
    } finally {
      await store.close();
    }
  } catch (error) {
    // Damage that was found in the copy is reported under the name of the original.
    if (!(error instanceof StatusError) || error.code !== Status.DATA_LOSS) throw error;
    throw new StatusError(error.code, error.message.replaceAll(copy, source), { cause: error });
  } finally {
    await lock.release();
    await disk.remove(copy);
  }
}

/** Resolves to the log's directory, or to undefined if the log is to be skipped. */
async function findLog(member: StoppedMember, source: string): Promise<string | undefined> {
  if (!(await isDirectory(source))) {
    throw new StatusError(
      Status.NOT_FOUND,
      `${member.dataDir} is a directory, but not a data directory: it has no "member" subdirectory. For a directory of backups, use \`portal restore\` or \`portal backup verify\`.`,
    );
  }
  if (member.skipWal) return undefined;
  const folder = member.walDir ?? join(source, "wal");
  if ((await lastSegmentIn(disk, folder)) !== undefined) return folder;
  const hasDatabase = await disk.exists(databasePath(source));
  if (!hasDatabase && (await isPlaceholder(disk, etcdDatabasePath(source)))) {
    throw lonePlaceholderError(source, folder);
  }
  throw new StatusError(
    Status.NOT_FOUND,
    `Cannot read ${source}: there is no log in ${folder}. If the member ran with --wal-dir, name that directory with --wal-dir (--from-wal-dir for a restore). If the log is lost, --skip-wal reads the database without the latest writes.`,
  );
}

/** Takes the member's own locks, which also keeps it from starting while its files are read. */
export async function lockStopped(
  { dataDir, walDir }: StoppedMember,
  source: string,
  logFolder: string | undefined,
): Promise<DirectoryLock> {
  const running = (cause?: unknown) =>
    new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot read ${dataDir}: a running member or another command is using it${walDir === undefined ? "" : ` or ${walDir}`}. Stop the member, or save a snapshot from it with \`portal snapshot save FILE --endpoints URL\`.`,
      { cause },
    );
  const lastSegment = logFolder && (await lastSegmentIn(disk, logFolder));
  if (await isUsedByEtcd(source, lastSegment)) throw running();
  try {
    await refuseOlderMember(dataDir);
    // The source is only read, and its disk may no longer accept a sync.
    const dependencies = { disk: diskWithoutSync(disk), clock };
    return await lockMemberFolders(dataDir, logFolder && walDir, dependencies);
  } catch (error) {
    const isHeld = error instanceof StatusError && error.code === Status.FAILED_PRECONDITION;
    throw isHeld ? running(error) : error;
  }
}

async function copyDatabase(source: string, copy: string): Promise<void> {
  for (const pathIn of [databasePath, nextDatabasePath]) {
    await copyTree(pathIn(source), pathIn(copy));
  }
  await copyTree(tablesFolderOf(databasePath(source)), tablesFolderOf(databasePath(copy)));
  // Conversion only reads an etcd database, so a symbolic link is enough. Windows lets only
  // administrators create one.
  await disk.makeFolder(dirname(etcdDatabasePath(copy)));
  await symlink(resolve(etcdDatabasePath(source)), etcdDatabasePath(copy)).catch(() =>
    copyTree(etcdDatabasePath(source), etcdDatabasePath(copy)),
  );
}

/** Unlike `fs.cp`, this creates writable directories even if the source is read-only. */
async function copyTree(from: string, to: string): Promise<void> {
  if (await isDirectory(from)) {
    for (const name of await disk.list(from)) await copyTree(join(from, name), join(to, name));
  } else if (await disk.exists(from)) {
    await disk.makeFolder(dirname(to));
    await copyFile(from, to, constants.COPYFILE_FICLONE);
  }
}

/** Opens the database that a start would use, and reads the log entries that follow it. */
async function openCopy(
  copy: string,
  logFolder: string | undefined,
): Promise<{ readonly store: Store; readonly log: WalRecovered | undefined }> {
  const databases = new LsmDatabaseFiles();
  const path = databasePath(copy);
  // The copy has no log of its own. Passing any log path stops adoptEtcdData from treating the
  // missing log as an error.
  await adoptEtcdData(copy, join(copy, "wal"), { disk, databases, clock, logger: undefined });
  const storeOptions = { heapBytes: oldHeapBytes() };
  let backend = await databases.open(path, { isDurable: false });
  try {
    let store = Store.open(storeOptions, { backend });
    if (logFolder === undefined) return { store, log: undefined };
    let log = await readLog(logFolder, store);
    if (log.snapshot.index > store.consistentIndex) {
      await backend.close();
      await finishInstall(databases, copy, log.snapshot.index);
      backend = await databases.open(path, { isDurable: false });
      store = Store.open(storeOptions, { backend });
      log = await readLog(logFolder, store);
    }
    return { store, log };
  } catch (error) {
    await backend.close();
    throw error;
  }
}

async function readLog(folder: string, store: Store): Promise<WalRecovered> {
  const start = { index: store.consistentIndex, term: appliedTermOf(store) || undefined };
  try {
    return (await recover(disk, folder, start)).recovered;
  } catch (error) {
    if (!(error instanceof WalCorruptError)) throw error;
    const hint = "To read the database alone, without the latest writes, pass --skip-wal.";
    throw new StatusError(error.code, `${error.message} ${hint}`, { cause: error });
  }
}

/** Applies and flushes the entries. Resolves to the number of them that are not known to be committed. */
async function replay(store: Store, log: WalRecovered, source: string): Promise<number> {
  const replayer = new Replayer(store, log.nodeId);
  const { membership } = replayer;
  const commit = log.hardState?.commit ?? 0;
  let index = store.consistentIndex;
  let uncommitted = 0;
  for (const entry of log.entries) {
    if (entry.index > commit && membership.voters().length > 1) uncommitted++;
    replayer.apply(entry);
    index = entry.index;
    if (replayer.needsFlush) await store.flush(index);
  }
  if (index > 0 && !membership.get(log.nodeId) && !membership.isRemoved(log.nodeId)) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot read ${source}: the log belongs to member ${log.nodeId.toString(16)}, which the database does not list. Check the log's directory. If this member had not finished joining, use another member.`,
    );
  }
  await store.flush(index);
  return uncommitted;
}
