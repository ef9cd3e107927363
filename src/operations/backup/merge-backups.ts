// Merges a full backup and its increments into one database file that holds the store at a chosen
// revision. Rows are streamed rather than held in memory. The result is an ordinary snapshot, which
// etcd's tools can also restore.

import { dirname } from "node:path";
import { latin1Bytes } from "../../base/bytes.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { appendHash, verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import { Bucket } from "../../store/member/snapshot/schema.ts";
import type { BboltFile } from "../../store/storage/bbolt/bbolt-file.ts";
import { type BboltBucket, BboltWriter } from "../../store/storage/bbolt/bbolt-writer.ts";
import { elementBytes, pageHeaderBytes, pageSizeBytes } from "../../store/storage/bbolt/format.ts";
import { Lease } from "../../wire/generated/lease.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { BackupError } from "./backup-errors.ts";
import type { Chain } from "./chain.ts";
import { recordTime, withDatabase } from "./full-backup.ts";
import { type BackupLease, decodeRowKey } from "./increment-format.ts";
import { readIncrement } from "./increment-reader.ts";

export interface MergedBackup {
  readonly revision: number;
  /** Number of changes copied, including those in the full backup. */
  readonly changes: number;
  /** Number of leases that no backup recorded. They are recreated with `unknownLeaseTtlSeconds`. */
  readonly unknownLeases: number;
  /**
   * True if users or roles changed after the full backup. Increments do not contain those changes.
   */
  readonly authIsOlder: boolean;
}

/**
 * TTL for a lease that no backup recorded. It gives the holder time to reconnect, and still lets
 * the keys expire.
 */
export const unknownLeaseTtlSeconds = 60;

export interface MergeRequest {
  readonly chain: Chain;
  /**
   * The target revision, between the full backup's compaction revision and the end of the chain.
   */
  readonly revision: number;
  /** The output file. An existing file is replaced. */
  readonly path: string;
  /** The time to record in the file. */
  readonly time?: string;
  /** Receives the number of bytes that have been read from the backups. */
  readonly onProgress?: (bytes: number) => void;
}

/**
 * Writes the merged file. If a backup is damaged, it removes the output and rejects with a
 * BackupError.
 */
export async function mergeBackups(disk: Disk, request: MergeRequest): Promise<MergedBackup> {
  const { chain, path } = request;
  return withDatabase(disk, chain.full.path, async (file) => {
    // Verify the input first, because the new hash of the result would hide any corruption in it.
    await verifyFileHash(disk, chain.full.path, false);
    await disk.remove(path);
    const writer = await BboltWriter.create({ disk, path });
    try {
      const merge = new Merge(disk, request, file, writer);
      const merged = await merge.run();
      await writer.finish();
      if (request.time) await recordTime(disk, path, request.time);
      await appendHash(disk, path);
      await disk.syncFolder(dirname(path));
      return merged;
    } catch (error) {
      await writer.abort();
      throw error;
    }
  });
}

/** Estimates the merged file's size. Partly filled pages can double the size of an increment's rows. */
export function mergedBytes({ full, increments }: Chain): number {
  return increments.reduce((sum, { sizeBytes, end }) => {
    const rowBytes = sizeBytes / end.changes + elementBytes;
    const leafBytes = Math.ceil((rowBytes + pageHeaderBytes) / pageSizeBytes) * pageSizeBytes;
    return sum + (end.changes * leafBytes) / Math.floor((leafBytes - pageHeaderBytes) / rowBytes);
  }, full.sizeBytes);
}

class Merge {
  readonly #disk: Disk;
  readonly #request: MergeRequest;
  readonly #file: BboltFile;
  readonly #writer: BboltWriter;
  readonly #view = new KeyValueView();
  /** The lease of each leased key, as of the last row copied. */
  readonly #leaseOfKey = new Map<string, bigint>();
  #changes = 0;
  #copiedBytes: number;

  constructor(disk: Disk, request: MergeRequest, file: BboltFile, writer: BboltWriter) {
    this.#disk = disk;
    this.#request = request;
    this.#file = file;
    this.#copiedBytes = request.chain.full.sizeBytes;
    this.#writer = writer;
  }

  async run(): Promise<MergedBackup> {
    const { chain, revision } = this.#request;
    const bucket = this.#writer.bucket(Bucket.key);
    await this.#copyHistory(bucket);
    let authIsOlder = false;
    let lastLeases: readonly BackupLease[] | undefined;
    for (const { path, sha256 } of chain.increments) {
      const facts = await this.#addIncrement(bucket, path);
      if (facts.sha256 !== sha256) throw new BackupError(`${path} changed while it was being read`);
      authIsOlder ||= facts.end.authRevision > chain.full.authRevision;
      lastLeases = facts.leases;
    }
    const unknownLeases = await this.#writeLeases(lastLeases);
    for (const name of this.#file.bucketNames()) {
      const text = name.toString("latin1");
      if (text !== Bucket.key && text !== Bucket.lease) await this.#copyBucket(text);
    }
    return { revision, changes: this.#changes, unknownLeases, authIsOlder };
  }

  async #copyHistory(bucket: BboltBucket): Promise<void> {
    const { revision, onProgress } = this.#request;
    for await (const { bytes, bounds, count } of this.#file.scan(
      Bucket.key,
      undefined,
      onProgress,
    )) {
      for (let i = 0; i < 3 * count; i += 3) {
        const [start, keyEnd, end] = [bounds[i], bounds[i + 1], bounds[i + 2]] as [
          number,
          number,
          number,
        ];
        const at = decodeRowKey(bytes, start, keyEnd);
        if (at === undefined) throw new BackupError(`${this.#request.chain.full.path} is damaged`);
        if (at.main > revision) return;
        this.#trackLease(bytes, keyEnd, end, at.isTombstone);
        this.#changes += 1;
        if (!bucket.addRange(bytes, start, keyEnd, bytes, keyEnd, end))
          await this.#writer.drained();
      }
    }
  }

  #addIncrement(bucket: BboltBucket, path: string) {
    const { revision, onProgress } = this.#request;
    return readIncrement(this.#disk, path, async (row) => {
      const { at, bytes, keyStart, keyEnd, valueStart, valueEnd } = row;
      if (at.main > revision) return;
      this.#trackLease(bytes, valueStart, valueEnd, at.isTombstone);
      this.#changes += 1;
      this.#copiedBytes += valueEnd - keyStart;
      onProgress?.(this.#copiedBytes);
      if (!bucket.addRange(bytes, keyStart, keyEnd, bytes, valueStart, valueEnd)) {
        await this.#writer.drained();
      }
    });
  }

  #trackLease(bytes: Buffer, start: number, end: number, isTombstone: boolean): void {
    const { keyStart, keyEnd, lease } = this.#view.read(bytes, start, end);
    if (lease === 0n && this.#leaseOfKey.size === 0) return;
    const key = bytes.latin1Slice(keyStart, keyEnd);
    if (isTombstone || lease === 0n) this.#leaseOfKey.delete(key);
    else this.#leaseOfKey.set(key, lease);
  }

  /**
   * Writes the lease bucket, given the last increment's leases. Returns the number of leases that no
   * backup recorded.
   */
  async #writeLeases(lastLeases: readonly BackupLease[] | undefined): Promise<number> {
    const fullBackupLeases = new Map<bigint, Buffer>();
    for await (const batch of this.#file.scan(Bucket.lease)) {
      for (let i = 0; i < batch.count; i++) {
        fullBackupLeases.set(batch.key(i).readBigInt64BE(0), Buffer.from(batch.value(i)));
      }
    }
    const rows = new Map(
      lastLeases?.map(({ id, ttlSeconds }) => [signed(id), encodeLease(signed(id), ttlSeconds)]) ??
        fullBackupLeases,
    );
    const missing = new Set([...this.#leaseOfKey.values()].filter((id) => !rows.has(id)));
    // The earlier increments are read again, because their leases together may not fit in memory.
    for (const { path } of this.#request.chain.increments.slice(0, -1).reverse()) {
      if (missing.size === 0) break;
      for (const { id, ttlSeconds } of (await readIncrement(this.#disk, path)).leases) {
        if (missing.delete(signed(id))) rows.set(signed(id), encodeLease(signed(id), ttlSeconds));
      }
    }
    let unknown = 0;
    for (const id of missing) {
      const earlier = fullBackupLeases.get(id);
      if (earlier === undefined) unknown += 1;
      rows.set(id, earlier ?? encodeLease(id, unknownLeaseTtlSeconds));
    }
    const bucket = this.#writer.bucket(Bucket.lease);
    const keys = [...rows].map(([id, value]) => [leaseKey(id), value] as const);
    keys.sort(([a], [b]) => Buffer.compare(a, b));
    for (const [key, value] of keys) if (!bucket.add(key, value)) await this.#writer.drained();
    return unknown;
  }

  async #copyBucket(name: string): Promise<void> {
    const bucket = this.#writer.bucket(latin1Bytes(name));
    for await (const batch of this.#file.scan(latin1Bytes(name))) {
      for (let i = 0; i < batch.count; i++) {
        if (!bucket.add(batch.key(i), batch.value(i))) await this.#writer.drained();
      }
    }
  }
}

/** Parses a lease id. A client may choose a negative one, which is stored with its sign. */
function signed(id: string): bigint {
  return BigInt.asIntN(64, id.startsWith("-") ? -BigInt(`0x${id.slice(1)}`) : BigInt(`0x${id}`));
}

function leaseKey(id: bigint): Buffer {
  const key = Buffer.alloc(8);
  key.writeBigInt64BE(id);
  return key;
}

function encodeLease(ID: bigint, TTL: number): Buffer {
  return Buffer.from(Lease.encode({ ID, TTL, RemainingTTL: 0 }).finish());
}
