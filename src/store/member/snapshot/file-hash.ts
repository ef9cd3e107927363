// Writes and verifies the SHA-256 hash at the end of a snapshot file that was saved by a client.

import { createHash } from "node:crypto";
import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";

export const hashBytes = 32;
/** A database's size is a multiple of this, so the remainder shows whether a hash is appended. */
const sectorBytes = 512;
const readBytes = 1024 * 1024;
/** Magic numbers of common compression formats, in hex. */
const compressionFormats = [
  ["1f8b", "gzip"],
  ["28b52ffd", "zstd"],
  ["fd377a585a00", "xz"],
  ["425a68", "bzip2"],
  ["504b0304", "zip"],
] as const;

/** Returns true if a snapshot file of this size ends with a hash. */
export function endsWithHash(sizeBytes: number): boolean {
  return sizeBytes % sectorBytes === hashBytes;
}

/**
 * Verifies the file against its trailing hash. Rejects with DATA_LOSS on a mismatch, and with
 * FAILED_PRECONDITION if there is no hash. With `isSkipped`, it only checks that the file can be
 * opened.
 */
export async function verifyFileHash(disk: Disk, path: string, isSkipped: boolean): Promise<void> {
  const file = await openFile(disk, path);
  try {
    if (isSkipped) return;
    const sizeBytes = await file.size();
    if (!endsWithHash(sizeBytes)) {
      throw new StatusError(
        Status.FAILED_PRECONDITION,
        `snapshot missing hash but --skip-hash-check=false: ${await explainMissingHash(file, path, sizeBytes)}`,
      );
    }
    const end = sizeBytes - hashBytes;
    const found = await hashOf(file, end);
    const wanted = Buffer.alloc(hashBytes);
    await file.read(wanted, end);
    if (found.equals(wanted)) return;
    throw new StatusError(
      Status.DATA_LOSS,
      `expected sha256 ${wanted.toString("hex")}, got ${found.toString("hex")}`,
    );
  } finally {
    await file.close();
  }
}

/**
 * Explains why the hash may be missing. etcd's message alone suggests --skip-hash-check, which is
 * the wrong remedy for a truncated file.
 */
async function explainMissingHash(
  file: DiskFile,
  path: string,
  sizeBytes: number,
): Promise<string> {
  if (sizeBytes === 0) return `${path} is empty`;
  const head = (await readAt(file, 0, 6)).toString("hex");
  const compression = compressionFormats.find(([magic]) => head.startsWith(magic))?.[1];
  if (compression !== undefined)
    return `${path} is compressed with ${compression}; unpack it first`;
  return sizeBytes % sectorBytes === 0
    ? `pass that flag if ${path} was copied from etcd's data directory; a saved snapshot of this size is truncated`
    : `${path} is truncated, or is not a snapshot`;
}

/** Appends the SHA-256 of the file's content and syncs the file. */
export function appendHash(disk: Disk, path: string): Promise<void> {
  return withFile(disk, path, "read-write", async (file) => {
    const sizeBytes = await file.size();
    const hash = await hashOf(file, sizeBytes);
    await file.write(hash, 0, hash.length, sizeBytes);
    await file.datasync();
  });
}

async function hashOf(file: DiskFile, end: number): Promise<Buffer> {
  const hash = createHash("sha256");
  const buffer = Buffer.alloc(readBytes);
  for (let at = 0; at < end; ) {
    const part = at + readBytes <= end ? buffer : buffer.subarray(0, end - at);
    const count = await file.read(part, at);
    if (count === 0) break;
    hash.update(part.subarray(0, count));
    at += count;
  }
  return hash.digest();
}

async function openFile(disk: Disk, path: string): Promise<DiskFile> {
  try {
    return await disk.open(path, "read");
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === "ENOENT";
    const reason = errorText(error);
    throw new StatusError(isMissing ? Status.NOT_FOUND : Status.UNKNOWN, reason, { cause: error });
  }
}
