// Reads a snapshot from a temporary file at the client's pace. Closing the reader removes the file.
// Files left by a crash are removed at the next start.

import { join } from "node:path";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";

/**
 * The format of a snapshot: etcd's bbolt file, or an archive of Portal's own database files. An
 * in-memory database falls back to etcd's format.
 */
export type SnapshotFormat = "etcd" | "archive";

/** An open snapshot. The caller must close it exactly once. */
export interface SnapshotReader {
  readonly sizeBytes: number;
  /** The store's revision in the snapshot. */
  readonly revision: number;
  /**
   * Reads into `buffer`, starting at file offset `position`. Resolves to the number of bytes read.
   */
  read(buffer: Uint8Array, position: number): Promise<number>;
  close(): Promise<void>;
}

/** Matches the files that are useless after a restart. */
const leftover = /\.(tmp|part|snap\.db)$/;

/**
 * Removes temporary files and received snapshots that were never installed. The leader sends those
 * again if they are needed.
 */
export async function removeLeftovers(disk: Disk, folder: string): Promise<void> {
  for (const name of await disk.list(folder)) {
    if (leftover.test(name)) await disk.remove(join(folder, name));
  }
}

export class FileSnapshotReader implements SnapshotReader {
  readonly sizeBytes: number;
  readonly revision: number;
  readonly #disk: Disk;
  readonly #path: string;
  readonly #file: DiskFile;

  private constructor(
    info: { readonly sizeBytes: number; readonly revision: number },
    disk: Disk,
    path: string,
    file: DiskFile,
  ) {
    this.sizeBytes = info.sizeBytes;
    this.revision = info.revision;
    this.#disk = disk;
    this.#path = path;
    this.#file = file;
  }

  /** Opens a complete snapshot file and takes ownership of it. */
  static async open(
    info: { readonly sizeBytes: number; readonly revision: number },
    disk: Disk,
    path: string,
  ): Promise<FileSnapshotReader> {
    return new FileSnapshotReader(info, disk, path, await disk.open(path, "read"));
  }

  read(buffer: Uint8Array, position: number): Promise<number> {
    return this.#file.read(buffer, position);
  }

  async close(): Promise<void> {
    await this.#file.close();
    await this.#disk.remove(this.#path);
  }
}
