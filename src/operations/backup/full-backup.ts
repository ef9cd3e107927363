// Reads a full backup, which is a database file as written by `snapshot save` in etcd or Portal. A
// chain of increments needs its revision, its compaction revision and its hash, and a sample of its
// latest changes to identify the server.

import { readUint64 } from "../../base/bytes.ts";
import { StatusError } from "../../base/status.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { readAt, withFile } from "../../io/disk/with-file.ts";
import { endsWithHash, verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import { checkStartRevision } from "../../store/member/snapshot/revision-limits.ts";
import {
  Bucket,
  decodeRevision,
  encodeRevision,
  MetaRow,
  revisionOfKey,
} from "../../store/member/snapshot/schema.ts";
import { snapshotFormatOf } from "../../store/member/snapshot/snapshot-format.ts";
import { BboltFile } from "../../store/storage/bbolt/bbolt-file.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { BackupError } from "./backup-errors.ts";
import type { Marked } from "./backup-names.ts";
import { decodeRowKey, encodeRowKey, type RowKey, sha256Bytes } from "./increment-format.ts";
import { openBackup } from "./increment-reader.ts";

export interface FullBackup extends Marked {
  readonly path: string;
  /** The store's revision at the time of the backup. */
  readonly revision: number;
  /** The revision before which history is compacted, or 0 if there was no compaction. */
  readonly compactRevision: number;
  readonly authRevision: number;
  /** The Raft term of the last applied entry. etcd before 3.5 does not record it. */
  readonly term?: number;
  /** The IDs of the cluster's members, in hexadecimal. */
  readonly memberIds: readonly string[];
  /** SHA-256 of the database, as stored at the end of the file. */
  readonly sha256: string;
  /** The time that the file records, or else its modification time, in ISO 8601 format. */
  readonly time: string;
  readonly sizeBytes: number;
}

/** A recent change in a backup. `value` is undefined if the change deleted the key. */
export interface Sample {
  readonly revision: number;
  readonly key: Buffer;
  readonly value: Buffer | undefined;
}

const sampleRevisions = 100;
export const maxSamples = 8;
const maxMembers = 1_000;
/**
 * A merged snapshot records its time in the unused part of bbolt's first meta page. bbolt clears
 * that part, so unlike a row, the time does not pass into the snapshots of a restored cluster.
 */
const timeOffset = 256;
const timeLabel = "portal-backup-time ";
const timeLength = "2026-01-01T00:00:00.000Z".length;

/**
 * Reads a full backup's metadata. With `verify`, it also hashes the whole file. Rejects with a
 * BackupError.
 */
export async function readFullBackup(
  disk: Disk,
  path: string,
  options: { readonly verify: boolean },
): Promise<FullBackup> {
  const format = await snapshotFormatOf(disk, path).catch((error: Error) => {
    throw new BackupError(error.message);
  });
  if (format === "archive") {
    throw new BackupError(
      `${path} is an archive, which cannot be the base of an increment`,
      "use `portal snapshot restore` or `portal snapshot verify` for an archive, and `portal backup full` to start a chain",
    );
  }
  const sha256 = await storedHash(disk, path);
  return withDatabase(disk, path, async (file) => {
    if (options.verify) await verifyFileHash(disk, path, false);
    const rows = revisionOfKey(await file.lastKey(Bucket.key));
    checkStartRevision(rows);
    const compactRevision = await readCompactRevision(file);
    const authRevision = await file.get(Bucket.auth, Buffer.from("authRevision"));
    const term = await file.get(Bucket.meta, Buffer.from(MetaRow.term));
    return {
      path,
      ...(term?.length === 8 && { term: readUint64(term, 0) }),
      revision: Math.max(rows, compactRevision, 1),
      compactRevision,
      authRevision: authRevision?.length === 8 ? readUint64(authRevision, 0) : 0,
      sha256,
      memberIds: await readMemberIds(file),
      time: await readTime(disk, path),
      sizeBytes: await withFile(disk, path, "read", (opened) => opened.size()),
    };
  });
}

/**
 * Samples the latest change of some recently changed keys. Puts are preferred to deletions, which
 * identify a server poorly because an unrelated server lacks the key too.
 */
export async function lastChanges(disk: Disk, path: string, revision: number): Promise<Sample[]> {
  return withDatabase(disk, path, async (file) => {
    const rowKeys = await lastRowKeys(file, Math.max(0, revision - sampleRevisions + 1));
    const written = rowKeys.filter(({ at }) => !at.isTombstone);
    const chosen = (written.length > 0 ? written : rowKeys).slice(-maxSamples);
    const samples: Sample[] = [];
    for (const { key, at } of chosen) {
      const row = at.isTombstone ? undefined : await file.get(Bucket.key, encodeRowKey(at));
      const value = row && storedValue(row);
      samples.push({ revision: at.main, key, value });
    }
    return samples;
  });
}

/** Returns the last row key of each key that changed at or after `revision`, in revision order. */
async function lastRowKeys(
  file: BboltFile,
  revision: number,
): Promise<{ readonly key: Buffer; readonly at: RowKey }[]> {
  const rowKeys = new Map<string, RowKey>();
  await forEachChange(file, revision, ({ key, at }) => {
    if (key === "") return;
    rowKeys.delete(key);
    rowKeys.set(key, at);
  });
  return Array.from(rowKeys, ([key, at]) => ({ key: Buffer.from(key, "latin1"), at }));
}

/** A row of the history. Its buffers are valid only during the callback. */
interface Change {
  readonly at: RowKey;
  /** A latin1 string. It is empty in the row that marks a bumped revision. */
  readonly key: string;
  /** The row's key, followed by its encoded KeyValue. */
  readonly row: Buffer;
  readonly kv: KeyValueView;
}

/** Visits the changes at or after `revision`, in order. */
export async function forEachChange(
  file: BboltFile,
  revision: number,
  visit: (change: Change) => void,
): Promise<void> {
  const view = new KeyValueView();
  for await (const { bytes, bounds, count } of file.scan(Bucket.key, encodeRevision(revision))) {
    for (let i = 0; i < 3 * count; i += 3) {
      const row = bytes.subarray(bounds[i], bounds[i + 2]);
      const keyBytes = (bounds[i + 1] as number) - (bounds[i] as number);
      const at = decodeRowKey(row, 0, keyBytes);
      const kv = view.read(row, keyBytes, row.length);
      if (at) visit({ at, key: row.latin1Slice(kv.keyStart, kv.keyEnd), row, kv });
    }
  }
}

function storedValue(row: Buffer): Buffer {
  const kv = new KeyValueView().read(row, 0, row.length);
  return row.subarray(kv.valueStart, kv.valueEnd);
}

/** Opens the database, calls `use` and closes it. A StatusError is rethrown as a BackupError. */
export async function withDatabase<Result>(
  disk: Disk,
  path: string,
  use: (file: BboltFile) => Promise<Result>,
): Promise<Result> {
  let file: BboltFile | undefined;
  try {
    file = await BboltFile.open({ disk, path });
    return await use(file);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    throw new BackupError(
      `cannot use ${path}: ${error.message}`,
      "take another full backup, or restore an earlier one with --chain",
    );
  } finally {
    await file?.close();
  }
}

/** Records when the store had the state in the file, which must not have its hash yet. */
export function recordTime(disk: Disk, path: string, time: string): Promise<void> {
  const bytes = Buffer.from(timeLabel + new Date(time).toISOString());
  return withFile(disk, path, "read-write", (file) =>
    file.write(bytes, 0, bytes.length, timeOffset),
  );
}

async function readTime(disk: Disk, path: string): Promise<string> {
  const length = timeLabel.length + timeLength;
  const bytes = await withFile(disk, path, "read", (file) => readAt(file, timeOffset, length));
  const [, recorded = ""] = String(bytes).split(timeLabel);
  const timeMs = Date.parse(recorded) || ((await disk.modifiedAt?.(path)) ?? 0);
  return new Date(Math.round(timeMs)).toISOString();
}

async function readMemberIds(file: BboltFile): Promise<string[]> {
  const ids: string[] = [];
  for await (const batch of file.scan(Bucket.members)) {
    for (let i = 0; i < batch.count; i++) ids.push(batch.key(i).toString("latin1"));
    if (ids.length > maxMembers) break;
  }
  return ids;
}

export async function readCompactRevision(
  file: BboltFile,
  rows: readonly string[] = [MetaRow.scheduledCompaction, MetaRow.finishedCompaction],
): Promise<number> {
  let revision = 0;
  for (const name of rows) {
    const row = await file.get(Bucket.meta, Buffer.from(name));
    if (row !== undefined) revision = Math.max(revision, decodeRevision(row, name));
  }
  return revision;
}

export async function storedHash(disk: Disk, path: string): Promise<string> {
  const file = await openBackup(disk, path);
  try {
    const sizeBytes = await file.size();
    if (!endsWithHash(sizeBytes)) {
      throw new BackupError(
        `${path} is not a backup: it is not a database file followed by a SHA-256`,
        "create one with `portal backup full` or `portal snapshot save`",
      );
    }
    const hash = Buffer.alloc(sha256Bytes);
    await file.read(hash, sizeBytes - sha256Bytes);
    return hash.toString("hex");
  } finally {
    await file.close();
  }
}
