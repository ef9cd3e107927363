// Databases as files in a folder: opened, made durable, renamed and removed as a whole. A running member builds a
// second one beside its own this way, and puts it in the first one's place.

import type { Backend } from "./backend.ts";

export interface OpenDatabaseOptions {
  /** False: commits do not wait for the disk; `makeDurable` does it for all of them. */
  readonly isDurable?: boolean;
}

/** Paths name databases. Failures reject with a StatusError or the operating system's error. */
export interface DatabaseFiles {
  /** Opens a database, or an empty one, which exists from its first commit on. It must not be open. */
  open(path: string, options?: OpenDatabaseOptions): Promise<Backend>;
  exists(path: string): Promise<boolean>;
  /** Everything in a closed database has reached the disk when it resolves. */
  makeDurable(path: string): Promise<void>;
  /**
   * Gives a database, open or not, another name, durably and in one step. What had that name is gone; whoever has it
   * open may go on to read until it is closed.
   */
  rename(from: string, to: string): Promise<void>;
  /** Removes a closed database; nothing happens when it is missing. */
  remove(path: string): Promise<void>;
  /** The open database at `path` is the only one in its folder: removes what crashes have left of others. */
  removeOthers?(path: string): Promise<void>;
  /** What the disk under a folder has left for new files. */
  freeBytes(folder: string): Promise<number>;
}
