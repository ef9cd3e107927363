// Streams the changes in a snapshot, an archive or a chain of backups, without restoring them. It
// selects the backups as `portal restore` does, and verifies every file that it reads.

import { latin1Bytes } from "../../base/bytes.ts";
import { OperationError } from "../../base/operation-error.ts";
import { isDirectory } from "../../io/disk/directory-access.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { MetaKey } from "../../store/member/apply/state-machine.ts";
import { Membership } from "../../store/member/membership/membership.ts";
import { checkArchiveContents } from "../../store/member/snapshot/check-archive-contents.ts";
import { verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import { Bucket } from "../../store/member/snapshot/schema.ts";
import { snapshotFormatOf } from "../../store/member/snapshot/snapshot-format.ts";
import { ChunkReader, maxChunkBytes } from "../../store/mvcc/tables/history-chunk.ts";
import { readMetadata } from "../../store/mvcc/tables/meta-table.ts";
import { unpackChunk } from "../../store/mvcc/tables/packed-chunk.ts";
import { mainOfKey, subOfKey } from "../../store/mvcc/tables/row-codec.ts";
import type { Tables } from "../../store/storage/backend.ts";
import { inspectArchive } from "../../store/storage/lsm/archive.ts";
import { BackupError, MissingRevisionError } from "./backup-errors.ts";
import { type ClusterIdentity, identityOf } from "./chain.ts";
import { withDatabase } from "./full-backup.ts";
import { decodeRowKey } from "./increment-format.ts";
import { readIncrement } from "./increment-reader.ts";
import { findTarget } from "./restore-backups.ts";
import { withRestoreErrors } from "./restore-data-dir.ts";
import { parseWanted, type RestoreTarget, type TargetFlags } from "./restore-target.ts";
import { isS3Url } from "./s3/s3-url.ts";
import { diskWithCopies } from "./storage.ts";
import type { Storages } from "./storages.ts";
import { sizesOf } from "./stored-backups.ts";

/** An archive is scanned synchronously, so the reader gets to drain after about this much. */
const archiveStepBytes = 1024 * 1024;

export interface HistoryReader {
  /** Receives each change in order. `row` is its encoded KeyValue, valid only during the call. */
  visit(revision: number, isDeletion: boolean, row: Buffer): void;
  /** Is awaited after every few changes. */
  drain(): Promise<void>;
  readonly onProgress?: ((bytes: number, totalBytes: number) => void) | undefined;
}

export interface BackupHistory {
  /** The snapshot, or the full backup that starts the chain. */
  readonly path: string;
  readonly identity: ClusterIdentity;
  /** The changes yield the state at any revision from `compactRevision` to `revision`. */
  readonly compactRevision: number;
  readonly revision: number;
  /** The changes are verified only when the promise resolves. Rejects with an OperationError. */
  read(reader: HistoryReader): Promise<void>;
}

/** Selects the backups that lead to `flags.to`. Rejects with an OperationError. */
export function findHistory(
  storages: Storages,
  paths: readonly string[],
  flags: TargetFlags,
  warn: (message: string) => void,
): Promise<BackupHistory> {
  return withRestoreErrors(async () => {
    const [path = ""] = paths;
    const isFile = paths.length === 1 && !isS3Url(path) && !(await isDirectory(path));
    if (isFile && !(await systemDisk.exists(path))) throw new BackupError(`${path} does not exist`);
    if (isFile && (await snapshotFormatOf(systemDisk, path)) === "archive")
      return archiveHistory(path, flags);
    const target = await findTarget(storages, paths, flags, warn);
    const { full } = target.chain;
    return {
      path: full.path,
      identity: identityOf(target.chain),
      compactRevision: full.compactRevision,
      revision: target.revision,
      read: (reader) => withRestoreErrors(() => readChain(storages, target, reader)),
    };
  });
}

async function readChain(storages: Storages, target: RestoreTarget, reader: HistoryReader) {
  const { chain, revision } = target;
  const { totalBytes } = sizesOf(chain);
  let doneBytes = 0;
  const onBytes = (bytes: number) => reader.onProgress?.(doneBytes + bytes, totalBytes);
  const { path } = chain.full;
  await withLocalCopy(storages, path, (disk) => readFull(disk, path, revision, reader, onBytes));
  doneBytes += chain.full.sizeBytes;
  for (const { path, sha256, sizeBytes } of chain.increments) {
    let bytes = 0;
    const read = await withLocalCopy(storages, path, (disk) =>
      readIncrement(disk, path, ({ at, bytes: block, valueStart, valueEnd }) => {
        if (at.main > revision) return;
        reader.visit(at.main, at.isTombstone, block.subarray(valueStart, valueEnd));
        bytes += valueEnd - valueStart;
        onBytes(bytes);
        return reader.drain();
      }),
    );
    if (read.sha256 !== sha256) throw new BackupError(`${path} changed while it was being read`);
    doneBytes += sizeBytes;
  }
}

function readFull(
  disk: Disk,
  path: string,
  revision: number,
  reader: HistoryReader,
  onBytes: (bytes: number) => void,
): Promise<void> {
  return withDatabase(disk, path, async (file) => {
    await verifyFileHash(disk, path, false);
    for await (const { bytes, bounds, count } of file.scan(Bucket.key, undefined, onBytes)) {
      for (let i = 0; i < 3 * count; i += 3) {
        const keyEnd = bounds[i + 1] as number;
        const at = decodeRowKey(bytes, bounds[i] as number, keyEnd);
        if (at === undefined) throw new BackupError(`${path} is damaged`);
        if (at.main > revision) return;
        reader.visit(at.main, at.isTombstone, bytes.subarray(keyEnd, bounds[i + 2]));
      }
      await reader.drain();
    }
  });
}

async function withLocalCopy<Result>(
  storages: Storages,
  path: string,
  use: (disk: Disk) => Promise<Result>,
): Promise<Result> {
  const local = await (await storages.of(path)).fetch(path, () => storages.scratch.newPath());
  try {
    return await use(diskWithCopies(new Map([[path, local]])));
  } finally {
    if (local !== path) await systemDisk.remove(local);
  }
}

async function archiveHistory(path: string, flags: TargetFlags): Promise<BackupHistory> {
  const location = { disk: systemDisk, path };
  const { revision: wanted, timeMs } = parseWanted(flags);
  if (timeMs !== undefined) {
    const hint = "pass a revision in --to, or omit it for the archive's last state";
    throw new OperationError(`${path} is an archive, which records no time`, hint);
  }
  const { last, compactRevision, members } = await inspectArchive(location, (tables) => {
    checkArchiveContents(tables);
    const { revision, scheduledCompaction } = readMetadata(tables);
    const members = new Membership(tables.get("meta", latin1Bytes(MetaKey.members))).list();
    return { last: revision, compactRevision: Math.max(0, scheduledCompaction), members };
  });
  const revision = wanted ?? last;
  if (revision < compactRevision || revision > last) {
    const hint = `the backups cover revisions ${Math.max(1, compactRevision)} to ${last}`;
    throw new MissingRevisionError(`no backup has revision ${revision}`, hint);
  }
  const identity = { id: undefined, memberIds: members.map(({ ID }) => ID.toString(16)) };
  const read = (reader: HistoryReader) =>
    withRestoreErrors(async () => {
      await inspectArchive(location, (tables) => readTables(tables, revision, reader));
    });
  return { path, identity, compactRevision, revision, read };
}

async function readTables(tables: Tables, revision: number, reader: HistoryReader): Promise<void> {
  const [chunk, plain] = [new ChunkReader(), Buffer.allocUnsafe(2 * maxChunkBytes)];
  for (let next: Buffer | undefined = Buffer.of(0); next; await reader.drain()) {
    const start: Buffer = next;
    let stepBytes = 0;
    next = undefined;
    tables.scan("history", { start }, (key, stored) => {
      if (stepBytes > archiveStepBytes) {
        next = Buffer.from(key);
        return false;
      }
      const bytes = unpackChunk(stored, mainOfKey(key), plain);
      stepBytes += bytes.length;
      chunk.reset(bytes, 0, bytes.length, mainOfKey(key), subOfKey(key));
      while (chunk.next()) {
        if (chunk.main > revision) return false;
        const row = bytes.subarray(chunk.keyValueStart, chunk.keyValueEnd);
        reader.visit(chunk.main, chunk.isTombstone, row);
      }
      return true;
    });
  }
}
