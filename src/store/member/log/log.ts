// The replica's interface to its log. It is implemented by the WAL, and by a no-op log for
// in-memory members.

import type { Absences } from "../../raft/doubt/absences.ts";
import type { Entry, HardState } from "../../raft/types.ts";
import type { EntryReader } from "../../wal/entry-reader.ts";
import type { WalSnapshot } from "../../wal/format.ts";
import type { WalExtent } from "../../wal/wal.ts";

export type LogReader = Pick<EntryReader, "read" | "close">;

export interface Log {
  /**
   * Appends entries and a hard state. With `mustSync`, resolves once they are durable. If the write
   * is refused, none of it is in the log.
   */
  append(
    entries: readonly Entry[],
    hardState: HardState | undefined,
    mustSync: boolean,
  ): Promise<void>;
  /** Records that the database holds everything up to the snapshot's index. */
  saveSnapshot(snapshot: WalSnapshot): Promise<void>;
  /** Replaces the record of absent voters. Resolves to false if the old one may still be on the disk. */
  storeAbsences(absences: Absences): Promise<boolean>;
  /** Allows the log to delete segments that are only needed for entries up to `index`. */
  release(index: number): Promise<void>;
  /** Returns the total size of the segments after the one that contains entry `index`. */
  bytesAfter(index: number): number;
  /** Returns the segments that a restart from entry `index` would read. */
  extentsFrom(index: number): WalExtent[];
  /** Opens a reader for committed entries that have not been released. */
  openReader(): LogReader;
  close(): Promise<void>;
}

const done = Promise.resolve();

/** A log that discards everything, for members without a data directory. */
export class MemoryLog implements Log {
  append(): Promise<void> {
    return done;
  }
  saveSnapshot(): Promise<void> {
    return done;
  }
  storeAbsences(): Promise<boolean> {
    return Promise.resolve(true);
  }
  release(): Promise<void> {
    return done;
  }
  bytesAfter(): number {
    return 0;
  }
  extentsFrom(): WalExtent[] {
    return [];
  }
  openReader(): LogReader {
    return {
      read: () => Promise.reject(new Error("this log keeps no entries")),
      close: () => done,
    };
  }
  close(): Promise<void> {
    return done;
  }
}
