// The vote record is a second copy of a member's identity, term and vote, in the file `vote` beside
// the WAL. It also identifies the WAL's last segment. It consists of nine 64-bit big-endian
// integers and their CRC-32C. They fit into one sector, so they are overwritten in place.
//
// Invariant: when a WAL write has resolved, the record is either up to date or invalid.

import { join } from "node:path";
import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import type { WalMetadata } from "../../wal/format.ts";

export interface VoteRecord extends WalMetadata {
  readonly term: number;
  readonly vote: bigint;
  /** The sequence number and the creation time of the last segment. */
  readonly sequence: number;
  readonly segmentCreatedAt: number;
  /** A length that the segment has durably reached, and a committed index. Only these may lag. */
  readonly segmentBytes: number;
  readonly commit: number;
}

export interface FoundVoteRecord extends VoteRecord {
  /** True if the file is a copy, so that the member may have voted again since. */
  readonly isCopy: boolean;
}

const fieldBytes = 72;

export function voteRecordPath(folder: string): string {
  return join(folder, "vote");
}

/** Resolves to a file's creation time in microseconds, or to 0 if the system does not record it. */
export async function creationTime(disk: Disk, path: string): Promise<number> {
  return Math.round(1000 * ((await disk.createdAt?.(path)) ?? 0));
}

/** Resolves to true if the file at `path` is known not to be the one created at `createdAt`. */
export async function isAnotherFile(disk: Disk, path: string, createdAt: number): Promise<boolean> {
  return createdAt !== 0 && ![0, createdAt].includes(await creationTime(disk, path));
}

/** Resolves to undefined if the record is missing or damaged. */
export async function readVoteRecord(
  disk: Disk,
  folder: string,
): Promise<FoundVoteRecord | undefined> {
  const path = voteRecordPath(folder);
  if (!(await disk.exists(path))) return undefined;
  const read = (file: DiskFile) => readAt(file, 0, fieldBytes + 4).catch(() => undefined);
  const bytes = await withFile(disk, path, "read", read);
  if (bytes?.length !== fieldBytes + 4) return undefined;
  if (bytes.readUInt32BE(fieldBytes) !== updateCrc32c(0, bytes, 0, fieldBytes)) return undefined;
  const field = (at: number) => bytes.readBigUInt64BE(8 * at);
  return {
    nodeId: field(0),
    clusterId: field(1),
    term: Number(field(2)),
    vote: field(3),
    sequence: Number(field(4)),
    segmentCreatedAt: Number(field(5)),
    segmentBytes: Number(field(7)),
    commit: Number(field(8)),
    isCopy: await isAnotherFile(disk, path, Number(field(6))),
  };
}

/**
 * Writes the record durably, and creates its file if necessary. If that fails, as on a full disk, the file is
 * removed instead, because a member can work without it. Resolves to the file's creation time, or to
 * undefined after a failure.
 */
export async function writeVoteRecord(
  disk: Disk,
  folder: string,
  record: VoteRecord,
): Promise<number | undefined> {
  const path = voteRecordPath(folder);
  const exists = await disk.exists(path);
  let createdAt = 0;
  try {
    const mode = exists ? "read-write-durable" : "create-exclusive-durable";
    await withFile(disk, path, mode, async (file) => {
      createdAt = await creationTime(disk, path);
      await writeFields(file, record, createdAt);
    });
    if (!exists) await disk.syncFolder(folder);
  } catch {
    await disk.remove(path);
    // This fails if the process is out of descriptors, which must not stop the member.
    await disk.syncFolder(folder).catch(() => {});
    return undefined;
  }
  return createdAt;
}

/** Rewrites a record of which only the lagging fields have changed, without a sync. Never rejects. */
export function refreshVoteRecord(
  disk: Disk,
  folder: string,
  record: VoteRecord,
  createdAt: number,
): Promise<void> {
  const write = (file: DiskFile) => writeFields(file, record, createdAt);
  return withFile(disk, voteRecordPath(folder), "read-write", write).catch(() => {});
}

function writeFields(file: DiskFile, record: VoteRecord, createdAt: number): Promise<void> {
  const { nodeId, clusterId, term, vote, sequence, segmentCreatedAt, segmentBytes } = record;
  const fields = [
    nodeId,
    clusterId,
    term,
    vote,
    sequence,
    segmentCreatedAt,
    createdAt,
    segmentBytes,
    record.commit,
  ];
  const bytes = Buffer.alloc(fieldBytes + 4);
  for (const [at, field] of fields.entries()) bytes.writeBigUInt64BE(BigInt(field), 8 * at);
  bytes.writeUInt32BE(updateCrc32c(0, bytes, 0, fieldBytes), fieldBytes);
  return file.write(bytes, 0, bytes.length, 0);
}
