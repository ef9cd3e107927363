// Streams one member's database to a temporary file, which is renamed once it is complete, verified
// and durable.

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { InterruptedError, OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import type { SnapshotOptions, SnapshotPart } from "../../client/maintenance.ts";
import { type DiskFile, systemDisk } from "../../io/disk/disk.ts";
import { sha256Bytes } from "./increment-format.ts";

/** A database's size is a multiple of this, so the remainder shows whether a hash is appended. */
const sectorBytes = 512;

export type OnProgress = (done: number, total: number) => void;

/**
 * Saves one member's database to `path`. Returns the storage version that the server reports. If
 * `check` rejects the complete temporary file, `path` stays as it was.
 */
export async function fetchSnapshot(
  client: Client,
  path: string,
  options: SnapshotOptions,
  onProgress: OnProgress,
  check?: (partPath: string) => Promise<unknown>,
): Promise<string> {
  const partPath = `${path}.part`;
  await withDiskErrors(path, () => systemDisk.remove(partPath));
  const file = await withDiskErrors(path, () => systemDisk.open(partPath, "create-exclusive"));
  try {
    const download = new Download(file);
    try {
      for await (const part of client.maintenance.snapshot(options)) {
        await withDiskErrors(path, () => download.add(part));
        onProgress(download.receivedBytes, download.receivedBytes + part.remainingBytes);
      }
      await withDiskErrors(path, () => download.finish());
    } finally {
      await download.settled();
      await file.close();
    }
    await check?.(partPath);
    await withDiskErrors(path, async () => {
      await systemDisk.rename(partPath, path);
      await systemDisk.syncFolder(dirname(path));
    });
    return download.version;
  } catch (error) {
    await systemDisk.remove(partPath);
    throw error;
  }
}

/**
 * Hashes a snapshot stream and writes it to a file. Receiving the next part overlaps with writing
 * the previous one.
 */
export class Download {
  readonly #file: DiskFile;
  readonly #hash = createHash("sha256");
  /** The last bytes received. They are not hashed yet, because they may be the trailing SHA-256. */
  #tail = Buffer.alloc(0);
  #writing: Promise<void> = Promise.resolve();
  receivedBytes = 0;
  version = "";

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async add(part: SnapshotPart): Promise<void> {
    const { bytes } = part;
    if (part.version !== "") this.version = part.version;
    const position = this.receivedBytes;
    this.receivedBytes += bytes.length;
    const before = this.#writing;
    this.#writing = before.then(() => this.#file.write(bytes, 0, bytes.length, position));
    this.#writing.catch(() => undefined); // The error surfaces when the write is awaited.
    const joined = Buffer.concat([this.#tail, bytes]);
    const settled = Math.max(0, joined.length - sha256Bytes);
    this.#hash.update(joined.subarray(0, settled));
    this.#tail = Buffer.from(joined.subarray(settled));
    await before;
  }

  async finish(): Promise<void> {
    if (this.receivedBytes % sectorBytes !== sha256Bytes) {
      throw damagedSnapshot(`sha256 checksum not found [bytes: ${this.receivedBytes}]`);
    }
    if (!this.#hash.digest().equals(this.#tail)) {
      throw damagedSnapshot("the snapshot's SHA-256 does not match its content");
    }
    await this.#writing;
    await this.#file.datasync();
  }

  /** Resolves once all writes have settled, whether or not they succeeded. */
  async settled(): Promise<void> {
    await this.#writing.catch(() => undefined);
  }
}

function damagedSnapshot(message: string): OperationError {
  return new InterruptedError(message, "the snapshot was damaged in transit; try again");
}

/** Runs `act`, and converts a disk error into an OperationError that names `path`. */
export async function withDiskErrors<Result>(
  path: string,
  act: () => Promise<Result>,
): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof OperationError) throw error;
    const reason = errorText(error);
    throw new InterruptedError(`cannot save to ${path}: ${reason}`);
  }
}
