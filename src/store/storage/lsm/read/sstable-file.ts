// An open database file that holds one or more SSTables. It stays open for as long as a version
// uses it, so a read never needs a new file descriptor. Every block is verified before it is
// returned.

import { basename } from "node:path";
import { assert } from "../../../../base/assert.ts";
import { readUint32 } from "../../../../base/bytes.ts";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { DatabaseDamagedError, readError } from "../../errors.ts";
import { blockHeaderBytes, isValidBlock, maxRegularBlockBytes, seedOf } from "../format/block.ts";
import type { SSTable } from "../format/version.ts";
import type { ColdReads } from "./cold-reads.ts";
import { type IndexBlockPlace, rebuildIndexBlock } from "./rebuild-index-block.ts";

export interface SSTableFileOptions {
  /** A positive number that no other file with the same caches has. */
  readonly id: number;
  readonly path: string;
  readonly bytes: number;
  /** Offset of the file's first byte in the handle, which is not 0 inside an archive. */
  readonly start: number;
}

export class SSTableFile {
  readonly id: number;
  isClosed = false;
  readonly path: string;
  readonly handle: DiskFile;
  readonly bytes: number;
  readonly #start: number;
  readonly #seed: number;
  /** The results of `rebuildIndexBlock`, by offset. */
  readonly #rebuilt = new Map<number, Buffer | undefined>();
  readonly #coldReads: ColdReads | undefined;

  constructor(
    { id, path, bytes, start }: SSTableFileOptions,
    handle: DiskFile,
    coldReads: ColdReads | undefined,
  ) {
    this.id = id;
    this.path = path;
    this.handle = handle;
    this.bytes = bytes;
    this.#start = start;
    this.#seed = seedOf(basename(path));
    this.#coldReads = coldReads;
  }

  /**
   * Opens the handle for a file. Rejects with a DatabaseDamagedError if the file is missing or its
   * size is not `bytes`.
   */
  static async openHandle(
    path: string,
    bytes: number,
    disk: Pick<Disk, "open">,
  ): Promise<DiskFile> {
    const handle = await disk.open(path, "read").catch((error: unknown) => {
      throw readError(error, path);
    });
    try {
      const found = await handle.size();
      if (found === bytes) return handle;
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
   * `target` is too small. Throws a DatabaseDamagedError on any failure. `aheadBytes` is how much
   * of the following data a prefetch should load with it.
   */
  readBlock(offset: number, length: number, target: Buffer, aheadBytes = 0): Buffer {
    this.#admit(offset, length, aheadBytes);
    return this.#readVerified(offset, length, target);
  }

  /**
   * Returns a replacement for a damaged index block, or undefined if an earlier block of the SSTable
   * is unreadable too. The first call blocks while it reads those blocks, even in a dry run.
   */
  rebuildIndexBlock(sstable: SSTable, place: IndexBlockPlace): Buffer | undefined {
    if (this.#rebuilt.has(place.offset)) return this.#rebuilt.get(place.offset);
    const scratch = Buffer.allocUnsafe(maxRegularBlockBytes);
    const readBlockAt = (offset: number): Buffer => {
      this.#readNow(scratch, blockHeaderBytes, offset);
      return this.#readVerified(offset, readUint32(scratch, 0), scratch);
    };
    try {
      this.#rebuilt.set(place.offset, rebuildIndexBlock(sstable, place, readBlockAt));
    } catch {
      this.#rebuilt.set(place.offset, undefined);
    }
    return this.#rebuilt.get(place.offset);
  }

  #readVerified(offset: number, length: number, target: Buffer): Buffer {
    if (offset + length > this.bytes)
      throw this.#damaged(offset, "a block extends beyond the end of the file");
    const bytes = length <= target.length ? target : Buffer.allocUnsafeSlow(length);
    let count: number;
    try {
      count = this.#readNow(bytes, length, offset);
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
    this.#admit(offset, length, 0);
    try {
      this.#readNow(scratch, length, offset);
    } catch {
      // `readBlock` reports the error, with its exact offset, if the unreadable block is ever
      // needed.
    }
  }

  /** Never rejects. The contents are already durable, so a failed close loses nothing. */
  async close(): Promise<void> {
    this.isClosed = true;
    if (this.#coldReads) await this.#coldReads.whenUnused(this);
    await this.handle.close().catch(() => {});
  }

  #admit(offset: number, length: number, aheadBytes: number): void {
    // A dry run can outlast its database. Reading the closed descriptor would look like corruption.
    assert(!this.isClosed, "cannot read a database file that is not open");
    this.#coldReads?.admit(this, this.#start + offset, length, aheadBytes);
  }

  #readNow(buffer: Buffer, length: number, offset: number): number {
    const position = this.#start + offset;
    return this.#coldReads
      ? this.#coldReads.readNow(this, buffer, length, position)
      : this.handle.readNow(buffer, length, position);
  }

  #damaged(offset: number, problem: string): DatabaseDamagedError {
    return new DatabaseDamagedError(this.path, offset, problem);
  }
}
