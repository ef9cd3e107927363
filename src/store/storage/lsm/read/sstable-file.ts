// An open database file that holds one or more SSTables. It stays open for as long as a version
// uses it, so a read never needs a new file descriptor. Every block is verified before it is
// returned.

import { basename } from "node:path";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import { isValidBlock, seedOf } from "../format/block.ts";

export class SSTableFile {
  readonly path: string;
  readonly handle: DiskFile;
  readonly #bytes: number;
  readonly #start: number;
  readonly #seed: number;

  constructor(path: string, bytes: number, handle: DiskFile, start = 0) {
    this.path = path;
    this.handle = handle;
    this.#bytes = bytes;
    this.#start = start;
    this.#seed = seedOf(basename(path));
  }

  /**
   * Opens a file. Rejects with a DatabaseDamagedError if it is missing or its size is not `bytes`.
   */
  static async open(path: string, bytes: number, disk: Pick<Disk, "open">): Promise<SSTableFile> {
    const handle = await disk.open(path, "read").catch((error: NodeJS.ErrnoException) => {
      throw error.code === "ENOENT"
        ? new DatabaseDamagedError(path, 0, "the file is missing")
        : error;
    });
    try {
      const found = await handle.size();
      if (found === bytes) return new SSTableFile(path, bytes, handle);
      throw new DatabaseDamagedError(
        path,
        Math.min(found, bytes),
        `the file has ${found} bytes, expected ${bytes}`,
      );
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /**
   * Reads and verifies a block. Returns `target` with the block at its start, or a new buffer if
   * `target` is too small. Throws a DatabaseDamagedError on any failure.
   */
  readBlock(offset: number, length: number, target: Buffer): Buffer {
    if (offset + length > this.#bytes)
      throw this.#damaged(offset, "a block extends beyond the end of the file");
    const bytes = length <= target.length ? target : Buffer.allocUnsafeSlow(length);
    let count: number;
    try {
      count = this.handle.readNow(bytes, length, this.#start + offset);
    } catch (error) {
      throw this.#damaged(offset, `the read failed (${(error as Error).message})`);
    }
    if (count < length) throw this.#damaged(offset, "the file is truncated");
    if (!isValidBlock(bytes, 0, length, this.#seed, offset))
      throw this.#damaged(offset, "a block's checksum is wrong");
    return bytes;
  }

  /**
   * Reads a range only to load it into the kernel's page cache. The bytes left in `scratch` are
   * unverified and must not be used.
   */
  readAhead(offset: number, length: number, scratch: Buffer): void {
    try {
      this.handle.readNow(scratch, length, this.#start + offset);
    } catch {
      // `readBlock` reports the error, with its exact offset, if the unreadable block is ever
      // needed.
    }
  }

  #damaged(offset: number, problem: string): DatabaseDamagedError {
    return new DatabaseDamagedError(this.path, offset, problem);
  }
}
