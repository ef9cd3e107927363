// The interface for writing, reading and installing snapshot files, which MemberSnapshots
// implements, and the removal of the files that a crash leaves behind.

import { join } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Message, SnapshotMetadata } from "../../raft/message.ts";

/** The last log entry that a snapshot includes, and the Raft configuration as of that entry. */
export type SnapshotPoint = SnapshotMetadata;

export interface SnapshotInfo extends SnapshotPoint {
  readonly sizeBytes: number;
  /**
   * True if the file is an archive of the database's own files. Only a Portal with the same data
   * format can read it.
   */
  readonly isArchive?: boolean;
  /** The data of the Raft snapshot that accompanies a file in etcd's format. */
  readonly v2Store?: Uint8Array;
}

export interface SnapshotFiles {
  /** Writes a recent state to a new file while the member keeps serving. */
  write(path: string, signal?: AbortSignal, format?: SnapshotFormat): Promise<SnapshotInfo>;
  /**
   * Builds a durable database from a received file, next to the current one, so that `install` is
   * quick. The member keeps running meanwhile. Rejects with a StatusError if the file is corrupt or
   * does not match `point`.
   */
  prepare(path: string, point: SnapshotPoint): Promise<void>;
  /**
   * Builds the database unless `prepare` already has. Then calls `record`, which must write the
   * snapshot record to the WAL, and switches the store to the new database.
   */
  install(path: string, point: SnapshotPoint, record: () => Promise<void>): Promise<void>;
  /** Writes the current state to a temporary file and opens it for reading. */
  open(signal: AbortSignal, format?: SnapshotFormat): Promise<SnapshotReader>;
  /**
   * Returns the database's free space to the file system while the member keeps serving. Rejects
   * with a StatusError.
   */
  defragment(): Promise<void>;
  /** Aborts the writes and builds in progress. */
  close(): Promise<void>;
}

/** The follower's side of invitations, which `SnapshotPuller` implements and describes. */
export interface Puller {
  pull(message: Message, onProgress: (bytes: number) => void, deliver: Deliver): Promise<boolean>;
  discard(when: "now" | "when caught up"): void;
  close(): Promise<void>;
}

/** Prepares the snapshot at `path`, and passes its message to the Raft core. */
export type Deliver = (message: Message, path: string) => Promise<void>;

/**
 * The format of a snapshot: etcd's bbolt file, or an archive of Portal's own database files. An
 * in-memory database falls back to etcd's format.
 */
export type SnapshotFormat = "etcd" | "archive";

/** An open snapshot. The caller must close it exactly once. */
export interface SnapshotReader {
  readonly sizeBytes: number;
  /** The store's revision in the snapshot. */
  readonly revision: number;
  /**
   * Reads into `buffer`, starting at file offset `position`. Resolves to the number of bytes read.
   */
  read(buffer: Uint8Array, position: number): Promise<number>;
  close(): Promise<void>;
}

const noDisk = (): Promise<never> =>
  Promise.reject(
    new StatusError(Status.FAILED_PRECONDITION, "an in-memory member cannot create snapshots"),
  );

/** The SnapshotFiles of a member without a data directory. */
export const noSnapshotFiles: SnapshotFiles = {
  write: noDisk,
  prepare: noDisk,
  install: noDisk,
  open: noDisk,
  defragment: () => Promise.resolve(),
  close: () => Promise.resolve(),
};

/** Matches the files that are useless after a restart. */
const leftover = /\.(tmp|part|snap\.db)$/;

/**
 * Removes temporary files and received snapshots that were never installed. The leader sends those
 * again if they are needed.
 */
export async function removeLeftovers(disk: Disk, folder: string): Promise<void> {
  for (const name of await disk.list(folder)) {
    if (leftover.test(name)) await disk.remove(join(folder, name));
  }
}
