// Checks a snapshot file, and computes the same figures as `etcdutl snapshot status`.

import { stat } from "node:fs/promises";
import { updateCrc32c } from "../../base/encoding/crc32c.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { endsWithHash, verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import { snapshotFormatOf } from "../../store/member/snapshot/snapshot-format.ts";
import { BboltFile, type Entries } from "../../store/storage/bbolt/bbolt-file.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { withBackupErrors } from "./backup-errors.ts";
import { checkArchive } from "./check-archive.ts";

/** A summary of a snapshot file. */
export interface SnapshotStatus {
  /** CRC-32C of all bucket names, keys and values. */
  readonly hash: number;
  readonly revision: number;
  readonly totalKeys: number;
  readonly totalSizeBytes: number;
  /** The storage version. Empty for a snapshot from etcd before 3.6. */
  readonly version: string;
}

const revisionBytes = 17;
/** Number of sets that the keys are sharded over, because a Set holds at most 2^24 entries. */
const keySets = 256;

export async function readSnapshotStatus(path: string): Promise<SnapshotStatus> {
  if ((await snapshotFormatOf(systemDisk, path)) === "archive") return readArchiveStatus(path);
  const status = await readStatus(path);
  // bbolt's pages have no checksums, so only the SHA-256 reveals a damaged value. A copy of etcd's own file has none.
  if (endsWithHash((await stat(path)).size)) await verifyFileHash(systemDisk, path, false);
  return status;
}

async function readArchiveStatus(path: string): Promise<SnapshotStatus> {
  const report = await withBackupErrors(() => checkArchive(systemDisk, path));
  return {
    hash: Number.parseInt(report.sha256.slice(0, 8), 16),
    revision: report.revision,
    totalKeys: report.liveKeys,
    totalSizeBytes: report.sizeBytes,
    version: report.storageVersion,
  };
}

/**
 * Reads the status of a bbolt file. Rejects with a StatusError if the file is damaged or missing.
 */
export async function readStatus(path: string): Promise<SnapshotStatus> {
  const file = await BboltFile.open({ disk: systemDisk, path });
  try {
    await file.check();
    const history = new HistorySummary();
    let hash = 0;
    for (const name of file.bucketNames()) {
      hash = updateCrc32c(hash, name);
      const isHistory = name.toString("latin1") === "key";
      for await (const batch of file.scan(name)) {
        hash = hashRecords(hash, batch);
        if (isHistory) history.add(batch);
      }
    }
    const version = await file.get("meta", Buffer.from("storageVersion"));
    return {
      hash,
      revision: history.revision,
      totalKeys: history.liveKeys,
      totalSizeBytes: file.sizeBytes,
      version: plainVersion(version?.toString() ?? ""),
    };
  } finally {
    await file.close();
  }
}

/**
 * Adds the records to the hash. A value directly follows its key in the file, so one range covers
 * both.
 */
function hashRecords(start: number, { bytes, bounds, count }: Entries): number {
  let hash = start;
  for (let i = 0; i < count; i++) {
    hash = updateCrc32c(hash, bytes, bounds[3 * i] as number, bounds[3 * i + 2] as number);
  }
  return hash;
}

/** Tracks the latest revision and the keys that exist at it. */
class HistorySummary {
  revision = 0;
  readonly #view = new KeyValueView();
  readonly #keys = Array.from({ length: keySets }, () => new Set<string>());

  get liveKeys(): number {
    return this.#keys.reduce((sum, keys) => sum + keys.size, 0);
  }

  add({ bytes, bounds, count }: Entries): void {
    for (let i = 0; i < count; i++) {
      const keyStart = bounds[3 * i] as number;
      const keyEnd = bounds[3 * i + 1] as number;
      const isTombstone = this.#readRevision(bytes, keyStart, keyEnd);
      const view = this.#view.read(bytes, keyEnd, bounds[3 * i + 2] as number);
      const key = bytes.latin1Slice(view.keyStart, view.keyEnd);
      const last = view.keyEnd > view.keyStart ? (bytes[view.keyEnd - 1] as number) : 0;
      const keys = this.#keys[last % keySets] as Set<string>;
      if (isTombstone) keys.delete(key);
      else keys.add(key);
    }
  }

  #readRevision(bytes: Buffer, start: number, end: number): boolean {
    const length = end - start;
    if (length !== revisionBytes && length !== revisionBytes + 1) {
      const hex = bytes.toString("hex", start, Math.min(end, start + 40));
      throw new OperationError(`row ${hex} in bucket "key" is not a valid revision`);
    }
    this.revision = Number(bytes.readBigInt64BE(start));
    return length > revisionBytes;
  }
}

/** Returns `text` if it is a version such as "3.7.0", and otherwise an empty string. */
function plainVersion(text: string): string {
  return /^\d+\.\d+\.\d+(?:[-+].*)?$/.test(text) ? text : "";
}
