// The interface for opening, syncing, renaming and removing whole databases in a directory. A
// running member uses it to build a second database beside its own and then swap that one in.

import type { Backend } from "./backend.ts";

export interface OpenDatabaseOptions {
  /**
   * If false, commits do not sync to disk, and the caller later syncs them all at once with
   * `makeDurable`.
   */
  readonly isDurable?: boolean;
}

/**
 * Operations on databases, which are identified by path. Failures reject with a StatusError or the
 * operating system's error.
 */
export interface DatabaseFiles {
  /**
   * Opens a database that is not already open. If none exists, returns an empty one that its first
   * commit creates on disk.
   */
  open(path: string, options?: OpenDatabaseOptions): Promise<Backend>;
  exists(path: string): Promise<boolean>;
  /** Syncs all contents of a closed database to disk. */
  makeDurable(path: string): Promise<void>;
  /**
   * Renames an open or closed database atomically and durably. A database that already has the new
   * name is replaced, but if it is open, it stays readable until it is closed.
   */
  rename(from: string, to: string): Promise<void>;
  /** Removes a closed database. Does nothing if it does not exist. */
  remove(path: string): Promise<void>;
  /**
   * Removes the files that crashes left of other databases in the directory. The database at `path`
   * must be open and must be the only one in use there.
   */
  removeOthers?(path: string): Promise<void>;
  /** Returns the free space of the file system that holds `folder`. */
  freeBytes(folder: string): Promise<number>;
}
