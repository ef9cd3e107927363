// One open file of a database. It stays open as long as it counts, so no read ever needs a new descriptor. No byte
// leaves it unchecked.

import { basename } from "node:path";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import { isSoundBlock, seedOf } from "../format/block.ts";

export class SortedFile {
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

  /** Rejects with a DatabaseDamagedError when it is missing or has not these `bytes`. */
  static async open(path: string, bytes: number, disk: Pick<Disk, "open">): Promise<SortedFile> {
    const handle = await disk.open(path, "read").catch((error: NodeJS.ErrnoException) => {
      throw error.code === "ENOENT"
        ? new DatabaseDamagedError(path, 0, "the file is missing")
        : error;
    });
    try {
      const found = await handle.size();
      if (found === bytes) return new SortedFile(path, bytes, handle);
      throw new DatabaseDamagedError(
        path,
        Math.min(found, bytes),
        `it has ${found} bytes, not ${bytes}`,
      );
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** The block, at the front of `target`, or of a new buffer when that is too small. Throws a DatabaseDamagedError. */
  readBlock(offset: number, length: number, target: Buffer): Buffer {
    if (offset + length > this.#bytes) throw this.#damaged(offset, "a block lies beyond its end");
    const bytes = length <= target.length ? target : Buffer.allocUnsafeSlow(length);
    let count: number;
    try {
      count = this.handle.readNow(bytes, length, this.#start + offset);
    } catch (error) {
      throw this.#damaged(offset, `the disk does not give it back (${(error as Error).message})`);
    }
    if (count < length) throw this.#damaged(offset, "it was cut short");
    if (!isSoundBlock(bytes, 0, length, this.#seed, offset))
      throw this.#damaged(offset, "a block's checksum is wrong");
    return bytes;
  }

  /** What it leaves in `scratch` is unchecked, and for nobody. */
  readAhead(offset: number, length: number, scratch: Buffer): void {
    try {
      this.handle.readNow(scratch, length, this.#start + offset);
    } catch {
      // Whoever reads the block that is to blame names it.
    }
  }

  #damaged(offset: number, what: string): DatabaseDamagedError {
    return new DatabaseDamagedError(this.path, offset, what);
  }
}
