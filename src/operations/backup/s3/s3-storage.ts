// Keeps backups in S3-compatible storage. A backup is written to a local file, checked, and then
// uploaded. S3 shows an object only once it is complete, so an upload that is cut off never looks
// like a backup.
//
// S3 has no lock. Instead, a backup in a folder never replaces an object, and an increment names its
// predecessor by hash. Two commands that write at once can therefore only fork a chain, and both
// branches are valid.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import { mapConcurrently } from "../../../base/async/concurrently.ts";
import { type Disk, type DiskFile, systemDisk } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import type { DirectoryLock } from "../../../io/lock/directory-lock.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { type BackupName, hasBackupSuffix, marks, parseBackupName } from "../backup-names.ts";
import type { Scratch } from "../scratch.ts";
import { type Storage, type StoredFile, withMark } from "../storage.ts";
import { withObjectDisk } from "./object-disk.ts";
import { type BucketOptions, defaultBackoff, maxAttempts, S3Bucket } from "./s3-bucket.ts";
import { readS3Settings } from "./s3-client.ts";
import { S3Error } from "./s3-failure.ts";
import { hasControlCharacter, parseS3Url } from "./s3-url.ts";

export interface S3StorageOptions extends BucketOptions {
  /** The size of an upload's parts and of a download's ranges. S3 requires at least 5 MiB. */
  readonly partBytes?: number;
}

const defaultPartBytes = 8 * 1024 * 1024;
const maxParts = 10_000;
const maxPartsInFlight = 3;
/**
 * After these errors an upload must start again with a new ID. NoSuchUpload means that another
 * command aborted the upload, or that it completed and the response was lost.
 */
const restartReasons = ["ConditionalRequestConflict", "NoSuchUpload"];
const abandonedAfterMs = 24 * 60 * 60 * 1_000;

export class S3Storage implements Storage {
  readonly #options: S3StorageOptions;
  readonly #scratch: Scratch;
  readonly #buckets = new Map<string, S3Bucket>();
  readonly #closing = new AbortController();
  readonly #uploads = new Set<Promise<unknown>>();

  constructor(options: S3StorageOptions, dependencies: { readonly scratch: Scratch }) {
    this.#options = { ...readS3Settings(), ...options };
    this.#scratch = dependencies.scratch;
  }

  /** Only the suffix of a backup marks a file, so that a prefix may contain dots. */
  async isFolder(path: string): Promise<boolean> {
    return parseS3Url(path).key === "" || !hasBackupSuffix(path);
  }

  pathIn(folder: string, name: string): string {
    const { bucket, key } = parseS3Url(folder);
    return `s3://${bucket}/${prefixOf(key)}${name}`;
  }

  async list(path: string): Promise<StoredFile[]> {
    if (!(await this.isFolder(path))) return [{ storage: this, path }];
    const { bucket, key } = this.#locate(path);
    const prefix = prefixOf(key);
    const files: StoredFile[] = [];
    const markNames = new Set<string>();
    for await (const { Key = "", ETag, Size, LastModified } of bucket.list(prefix)) {
      const name = Key.slice(prefix.length);
      if (Object.values(marks).some(({ suffix }) => name.endsWith(suffix))) markNames.add(name);
      if (!hasBackupSuffix(name) || name.includes("/") || hasControlCharacter(name)) continue;
      files.push({
        storage: this,
        path: this.pathIn(path, name),
        version: `${ETag} ${Size}`,
        modifiedMs: LastModified?.getTime(),
        mayBeForeign: parseBackupName(name) === undefined,
      });
    }
    return files.map((file) => withMark(file, markNames));
  }

  read<Result>(path: string, use: (disk: Disk) => Promise<Result>): Promise<Result> {
    const { bucket, key } = this.#locate(path);
    return withObjectDisk(bucket.reader(key), use);
  }

  async fetch(
    path: string,
    copy: () => Promise<string>,
    onBytes?: (count: number) => void,
  ): Promise<string> {
    const { bucket, key } = this.#locate(path);
    const { partBytes = defaultPartBytes } = this.#options;
    const readRange = bucket.reader(key);
    const local = await copy();
    await withFile(systemDisk, local, "create-exclusive", async (file) => {
      for (let at = 0, sizeBytes = 1; at < sizeBytes; at += partBytes) {
        const range = await readRange(at, partBytes);
        await file.write(range.bytes, 0, range.bytes.length, at);
        sizeBytes = range.sizeBytes;
        onBytes?.(range.bytes.length);
      }
    });
    return local;
  }

  stage(): Promise<string> {
    return this.#scratch.newPath();
  }

  async publish(staged: string, path: string, replaces: boolean): Promise<boolean> {
    const { backoff = defaultBackoff } = this.#options;
    const uploading = withFile(systemDisk, staged, "read", async (file) => {
      for (let attempt = 1; ; attempt++) {
        try {
          return await this.#upload(file, path, replaces);
        } catch (error) {
          const restarts = error instanceof S3Error && restartReasons.includes(error.reason);
          if (!restarts || attempt === maxAttempts) throw error;
          await delay(systemClock, backoffDelayMs(backoff, attempt - 1), this.#closing.signal);
        }
      }
    });
    this.#uploads.add(uploading);
    return uploading.finally(() => this.#uploads.delete(uploading));
  }

  remove(path: string): Promise<void> {
    const { bucket, key } = this.#locate(path);
    return bucket.remove(key);
  }

  async lock(): Promise<DirectoryLock> {
    return { release: async () => {} };
  }

  /** Also aborts all uploads of `storedKey`, whatever its name is. */
  async abortUploads(
    folder: string,
    isObsolete: (name: BackupName) => boolean,
    storedKey?: string,
  ): Promise<void> {
    const { bucket, key } = this.#locate(folder);
    const prefix = prefixOf(key);
    for await (const upload of bucket.uploads(prefix)) {
      const name = upload.key.slice(prefix.length);
      const parsed = /[/\\]/.test(name) ? undefined : parseBackupName(name);
      const isOld = this.nowMs() - (upload.startedMs ?? Number.NaN) > abandonedAfterMs;
      const isAbandoned = parsed !== undefined && (isOld || isObsolete(parsed));
      if (isAbandoned || upload.key === storedKey) await bucket.abortUpload(upload);
    }
  }

  nowMs(): number {
    const [bucket] = this.#buckets.values();
    return Date.now() + (bucket?.clockOffsetMs ?? 0);
  }

  /** Cancels all requests, and waits until unfinished uploads have been aborted. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.allSettled(this.#uploads);
    for (const bucket of this.#buckets.values()) await bucket.close();
  }

  async #upload(file: DiskFile, path: string, replaces: boolean): Promise<boolean> {
    const { bucket, key } = this.#locate(path);
    // Some servers ignore the condition of a write, and others check it only after the last part.
    if (!replaces && (await isKnownToExist(bucket, key))) return false;
    const sizeBytes = await file.size();
    const { partBytes: minPartBytes = defaultPartBytes } = this.#options;
    const partBytes = Math.max(minPartBytes, Math.ceil(sizeBytes / maxParts));
    if (sizeBytes <= partBytes) return bucket.put(key, await readAt(file, 0, sizeBytes), replaces);
    const upload = await bucket.startUpload(key);
    let isFinished = false;
    try {
      const tags: string[] = Array.from({ length: Math.ceil(sizeBytes / partBytes) });
      // Reusing the buffers keeps the peak memory from depending on the garbage collector.
      const spare: Buffer[] = [];
      await mapConcurrently([...tags.keys()], maxPartsInFlight, async (index) => {
        const buffer = spare.pop() ?? Buffer.allocUnsafe(partBytes);
        const bytes = buffer.subarray(0, await file.read(buffer, index * partBytes));
        tags[index] = await bucket.putPart(upload, index + 1, bytes);
        spare.push(buffer);
      });
      isFinished = await bucket.finishUpload(upload, tags, replaces);
      // A killed run of this command may have left parts. Removing them is optional.
      const folder = path.slice(0, path.lastIndexOf("/"));
      await this.abortUploads(folder, () => false, key).catch(() => {});
      return isFinished;
    } finally {
      // If this fails too, `abortUploads` removes the parts after a later backup.
      if (!isFinished) await bucket.abortUpload(upload).catch(() => {});
    }
  }

  #locate(path: string): { readonly bucket: S3Bucket; readonly key: string } {
    const { bucket: name, key } = parseS3Url(path);
    const bucket =
      this.#buckets.get(name) ?? new S3Bucket(name, this.#options, this.#closing.signal);
    this.#buckets.set(name, bucket);
    return { bucket, key };
  }
}

/** S3 denies the read of a missing object unless the credentials may also list the bucket. */
async function isKnownToExist(bucket: S3Bucket, key: string): Promise<boolean> {
  try {
    return (await bucket.read(key, 0, 1)) !== undefined;
  } catch (error) {
    if (!(error instanceof S3Error && error.concernsObject)) throw error;
    return error.reason === "InvalidObjectState";
  }
}

/** The slash keeps the folder "prod" apart from "prod-eu". */
function prefixOf(key: string): string {
  return key === "" ? "" : `${key}/`;
}
