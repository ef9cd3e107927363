// The interface through which SnapshotExchange writes and installs snapshot files. MemberSnapshots
// implements it.

import type { ConfState } from "../../raft/message.ts";
import type { SnapshotFormat, SnapshotReader } from "./snapshot-reader.ts";

/** The last log entry that a snapshot includes, and the Raft configuration as of that entry. */
export interface SnapshotPoint {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

export interface SnapshotInfo extends SnapshotPoint {
  readonly sizeBytes: number;
  /**
   * True if the file is an archive of the database's own files. Only a Portal with the same data
   * format can read it.
   */
  readonly isArchive?: boolean;
}

export interface SnapshotFiles {
  /** Writes a recent state to a new file in etcd's format while the member keeps serving. */
  write(path: string): Promise<SnapshotInfo>;
  /**
   * Like `write`, but produces an archive if the database supports it. An archive copies whole
   * files instead of converting rows.
   */
  writeArchive?(path: string): Promise<SnapshotInfo>;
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
