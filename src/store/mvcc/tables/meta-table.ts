// The rows that the store keeps in the `meta` table: its position in the Raft log, its revision
// and the progress of MVCC compaction. Each value is a big-endian 64-bit integer.

import { latin1Bytes, readUint64 } from "../../../base/bytes.ts";
import type { BackendSnapshot } from "../../storage/backend.ts";

export const metaKeys = {
  consistentIndex: latin1Bytes("consistentIndex"),
  revision: latin1Bytes("revision"),
  scheduledCompaction: latin1Bytes("scheduledCompactRev"),
  finishedCompaction: latin1Bytes("finishedCompactRev"),
  digestedCompaction: latin1Bytes("digestCompactRev"),
} as const;

/** The values in the `meta` table that describe the state a database holds. */
export interface StoreMetadata {
  /** Index of the last Raft log entry whose effects are in the database. */
  readonly consistentIndex: number;
  readonly revision: number;
  /**
   * Revision of the last compaction requested, or -1 if there was none. `finishedCompaction` is the
   * same for the last one completed.
   */
  readonly scheduledCompaction: number;
  readonly finishedCompaction: number;
}

export function readMetadata(source: Pick<BackendSnapshot, "get">): StoreMetadata {
  const number = (key: Buffer, absent: number) => {
    const bytes = source.get("meta", key);
    return bytes ? readUint64(bytes, 0) : absent;
  };
  const finishedCompaction = number(metaKeys.finishedCompaction, -1);
  return {
    consistentIndex: number(metaKeys.consistentIndex, 0),
    revision: number(metaKeys.revision, 1),
    scheduledCompaction: number(metaKeys.scheduledCompaction, finishedCompaction),
    finishedCompaction,
  };
}
