// The data directory of an etcd, taken over in place: its log is ours to read and write as it is, and its database is
// read into one of ours. etcd's file is put aside when the member serves: it would be out of date then, and etcd must
// not mistake it for the state. Invariant: until then etcd can go on with the directory, whatever ends this member.

import { join } from "node:path";
import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { isDirectory } from "../../../io/disk/directory-access.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { tryHardLink } from "../../../io/disk/hard-link.ts";
import { isLocked } from "../../../io/lock/file-locks.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { BboltFile } from "../../storage/bbolt/bbolt-file.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import type { Log, LogReader, LogSnapshot } from "../loop/log.ts";
import { buildDatabase } from "./build-database.ts";
import { buildNextDatabase, databasePath, indexOf, installNextDatabase } from "./database-swap.ts";
import { etcdDatabasePath, isPlaceholder, replaceWithPlaceholder } from "./db-placeholder.ts";
import { Bucket, decodeNumber, MetaRow } from "./schema.ts";

export interface AdoptDependencies {
  readonly disk: Disk;
  readonly databases: DatabaseFiles;
  readonly clock: Clock;
  readonly logger: Logger | undefined;
}

export interface Takeover {
  /** The member goes on alone: puts etcd's database aside. Once, however often it is called. */
  finish(): Promise<void>;
  readonly isFinished: boolean;
  /** The member is closed: unless it was finished, what was made for it is removed. */
  undo(): Promise<void>;
}

/** The name of etcd's database, in the same directory, after the takeover. */
const adoptedName = "db.adopted";

/**
 * At a start, with no database open: makes `db` out of etcd's, when there is one. Resolves to undefined when there is
 * none. `lastSegment` is the log's. Rejects with FAILED_PRECONDITION when an etcd is at work there, with DATA_LOSS when
 * its database is damaged, or its log missing; nothing has changed then.
 */
export async function adoptEtcdData(
  memberFolder: string,
  lastSegment: string | undefined,
  { disk, databases, clock, logger }: AdoptDependencies,
): Promise<Takeover | undefined> {
  const path = etcdDatabasePath(memberFolder);
  // Portal 0.1.0 leaves a directory at this path when it is killed.
  if (
    !(await disk.exists(path)) ||
    (await isPlaceholder(disk, path)) ||
    (await isDirectory(path))
  ) {
    return undefined;
  }
  if (await isUsedByEtcd(memberFolder, lastSegment)) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot open ${memberFolder}: an etcd is using it, perhaps in another container. Stop it, or choose another --data-dir.`,
    );
  }
  const log = logger?.named("store/member/snapshot/adopt-etcd-data");
  const own = databasePath(memberFolder);
  const etcdIndex = await naming(path, indexOfEtcd(disk, path));
  // An etcd whose first start failed has an empty database, and no log. Else a start that was killed left both: since
  // then either may have gone on, and what it lacks is in the log.
  const isMade =
    (lastSegment === undefined && etcdIndex === 0) ||
    ((await databases.exists(own)) && (await indexOf(databases, own)) >= etcdIndex);
  if (!isMade) {
    if (lastSegment === undefined) {
      throw new StatusError(
        Status.DATA_LOSS,
        `Cannot open ${memberFolder}: there is an etcd's database, but no log. Put the log back, or restore a backup into an empty data directory.`,
      );
    }
    log?.info("taking over the data of an etcd", { path });
    await buildNextDatabase(databases, memberFolder, (backend) =>
      naming(path, buildDatabase({ disk, path, backend, clock })),
    );
    await installNextDatabase(databases, memberFolder);
  }
  let finished: Promise<void> | undefined;
  let isAside = false;
  const putAside = async () => {
    await replaceWithPlaceholder(disk, memberFolder, async () => {
      await keepAs(disk, path, join(memberFolder, "snap", adoptedName));
      isAside = true;
    });
    log?.info("took over the data of an etcd", { "put-aside": adoptedName });
  };
  return {
    finish: () => {
      finished ??= putAside();
      return finished;
    },
    get isFinished() {
      return isAside;
    },
    undo: async () => {
      await finished?.catch(() => {}); // told to whoever asked for it
      if (!isMade && !isAside) await databases.remove(own);
    },
  };
}

/** If etcd runs in another container, only its lock on the log is visible. */
export async function isUsedByEtcd(
  memberFolder: string,
  lastSegment: string | undefined,
): Promise<boolean> {
  if (await isLocked(etcdDatabasePath(memberFolder))) return true;
  return lastSegment !== undefined && isLocked(lastSegment);
}

/**
 * Gives the file a second name, so that the placeholder can replace the first without a moment in which no file has
 * it. On a file system without hard links the file is renamed instead.
 */
async function keepAs(disk: Disk, path: string, keptPath: string): Promise<void> {
  const draft = `${keptPath}.tmp`;
  await disk.remove(draft);
  const isLinked = await tryHardLink(path, draft);
  try {
    await disk.rename(isLinked ? draft : path, keptPath);
  } finally {
    // The rename does nothing if an interrupted start has linked the two names already.
    await disk.remove(draft);
  }
}

/** Damage is told by page or row; whoever starts a member has to know of which file. */
async function naming<T>(path: string, reading: Promise<T>): Promise<T> {
  try {
    return await reading;
  } catch (error) {
    if (!(error instanceof StatusError) || error.code !== Status.DATA_LOSS) throw error;
    throw new StatusError(
      Status.DATA_LOSS,
      `Cannot read etcd's database ${path}: ${error.message}. Nothing was changed. Put an intact copy of the data directory there, or restore a backup into an empty one.`,
      { cause: error },
    );
  }
}

async function indexOfEtcd(disk: Disk, path: string): Promise<number> {
  const file = await BboltFile.open({ disk, path });
  try {
    const row = await file.get(Bucket.meta, Buffer.from(MetaRow.consistentIndex));
    return row ? decodeNumber(row, MetaRow.consistentIndex) : 0;
  } finally {
    await file.close();
  }
}

/** etcd can not go on with its own database once the log notes that another one holds more. */
export class LogTakenOver implements Log {
  readonly #log: Log;
  readonly #takeover: Takeover;

  constructor(log: Log, takeover: Takeover) {
    this.#log = log;
    this.#takeover = takeover;
  }

  append(...args: Parameters<Log["append"]>): Promise<void> {
    return this.#log.append(...args);
  }

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    await this.#takeover.finish();
    await this.#log.saveSnapshot(snapshot);
  }

  release(index: number): Promise<void> {
    return this.#log.release(index);
  }

  /** The size of etcd's log is no reason to write a snapshot record, which would finish the takeover early. */
  bytesAfter(index: number): number {
    return this.#takeover.isFinished ? this.#log.bytesAfter(index) : 0;
  }

  openReader(): LogReader {
    return this.#log.openReader();
  }

  close(): Promise<void> {
    return this.#log.close();
  }
}
