// Works out which databases a WAL can continue, without relying on the member's own database.

import { join } from "node:path";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import type { LogPosition } from "../../raft/raft-log.ts";
import { WalCorruptError } from "../../wal/errors.ts";
import { RecordType, segmentFileName, type WalSnapshot } from "../../wal/format.ts";
import { decodeRecord } from "../../wal/record-decoder.ts";
import { listSegments, recover, type WalRecovered } from "../../wal/recover.ts";
import { SegmentReader } from "../../wal/segment-reader.ts";

/** Bounds the memory and the time of `oldestStart`. By default, a WAL keeps this many segments. */
const maxSearchedSegments = 5;

/** Resolves to the last readable snapshot record. A sound WAL has every entry after it. */
export async function lastSnapshotRecord(disk: Disk, folder: string): Promise<WalSnapshot> {
  for (const { sequence, firstIndex } of (await listSegments(disk, folder)).reverse()) {
    const path = join(folder, segmentFileName(sequence, firstIndex));
    const found = await withFile(disk, path, "read", lastSnapshotIn);
    if (found) return found;
  }
  return { index: 0, term: 0, confState: Buffer.alloc(0) };
}

async function lastSnapshotIn(file: DiskFile): Promise<WalSnapshot | undefined> {
  const reader = new SegmentReader(file, await file.size(), undefined);
  let found: WalSnapshot | undefined;
  // Opening the log reports a read error.
  while (await reader.next().catch(() => false)) {
    if (reader.type !== RecordType.snapshot) continue;
    const record = decodeRecord(reader.type, reader.source, reader.dataStart, reader.dataEnd);
    if (typeof record !== "string" && record.kind === "snapshot") found = record;
  }
  return found;
}

/** Reads the WAL after `index`, or resolves to undefined if that part is damaged or missing. */
export async function readLogAfter(
  disk: Disk,
  folder: string,
  index: number,
): Promise<WalRecovered | undefined> {
  if ((await listSegments(disk, folder)).length === 0) return undefined;
  try {
    return (await recover(disk, folder, { index })).recovered;
  } catch (error) {
    if (error instanceof WalCorruptError || (error as NodeJS.ErrnoException).syscall === "read")
      return undefined;
    throw error;
  }
}

/**
 * Returns true if a database at `applied` and the `entries` after it reach `snapshot`. An empty
 * database never does, because a restored member has data that no entry has written.
 */
export function canReplayTo(
  snapshot: LogPosition,
  applied: Pick<LogPosition, "index">,
  entries: readonly LogPosition[],
): boolean {
  const count = snapshot.index - applied.index;
  return count <= 0 || (applied.index > 0 && entries[count - 1]?.term === snapshot.term);
}

/** Resolves to true if the WAL has every entry after a database at `index`. */
export async function isContinuedByLog(
  disk: Disk,
  folder: string,
  index: number,
): Promise<boolean> {
  const start = await lastSnapshotRecord(disk, folder);
  if (index >= start.index) return true;
  return canReplayTo(start, { index }, (await readLogAfter(disk, folder, index))?.entries ?? []);
}

/** Resolves to the oldest position at the start of a segment from which the WAL reaches `snapshot`. */
export async function oldestStart(
  disk: Disk,
  folder: string,
  snapshot: LogPosition,
): Promise<LogPosition> {
  for (const { firstIndex: index } of (await listSegments(disk, folder)).slice(
    -maxSearchedSegments,
  )) {
    const log = index < snapshot.index ? await readLogAfter(disk, folder, index) : undefined;
    if (log?.startTerm && canReplayTo(snapshot, { index }, log.entries))
      return { index, term: log.startTerm };
  }
  return snapshot;
}
