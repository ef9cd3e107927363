// A segment that is open for appending. The file is extended with zeros in the background, and
// records are written only over durable zeros. A torn write therefore leaves sectors of zeros
// instead of a short file, which recovery relies on (see torn-write.ts).
//
// The zeros are normally written out. An append then allocates no blocks, so its sync needs no
// metadata update. That doubles the bytes that the log writes, which for large appends costs more
// than the metadata does. The WAL then sets `isSparse`, and the file is extended by a hole. Like
// etcd's `fallocate`, this relies on the file system not exposing a block's old contents after a
// crash.
//
// Invariant: the file is durably at least `zeroedTo` bytes long, and holds only zeros from the end
// of the log to `zeroedTo`.

import { dirname } from "node:path";
import { assert } from "../../base/assert.ts";
import { closeAndThrow } from "../../base/async/close-all.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";

const chunkBytes = 1024 * 1024;
const minStepBytes = 128 * 1024;
const appendsPerStep = 32;
/** The number of bytes that are preallocated before a new file is used. */
const firstFillBytes = 256 * 1024;
const pageBytes = 4096;
/** A hole is kept short, because small appends that follow large ones have to fill the rest of it. */
const maxHoleBytes = 8 * 1024 * 1024;
/** The file is extended when less than this is preallocated ahead of the log. */
const aheadBytes = maxHoleBytes / 2;
/** With less free space, zeros stay just ahead of the log, or they would fill a snapshot's reserve. */
export const minFreeBytes = 256 * 1024 * 1024;
const zeros = Buffer.alloc(chunkBytes);

/**
 * Returns how many zeros to write at a time. An append that overlaps such a write waits for it, and a
 * megabyte takes several times as long as a small append. A busy member has large appends, and saves
 * syncs with large steps.
 */
export function stepBytesFor(averageAppendBytes: number): number {
  const steps = Math.ceil((appendsPerStep * averageAppendBytes) / minStepBytes);
  return Math.min(chunkBytes, Math.max(1, steps) * minStepBytes);
}

export class SegmentFile {
  path: string;
  /** Whether further space is added as a hole instead of as written zeros. */
  isSparse = false;
  readonly #disk: Disk;
  readonly #file: DiskFile;
  #neededTo = 0;
  #zeroedTo: number;
  #target: number;
  /**
   * The background fill in progress, and the write of its current chunk. Neither promise rejects.
   */
  #fill: Promise<void> | undefined;
  #step: Promise<void> | undefined;
  #fillError: unknown;
  #closed = false;

  private constructor(disk: Disk, path: string, file: DiskFile, zeroedTo: number) {
    this.#disk = disk;
    this.path = path;
    this.#file = file;
    this.#zeroedTo = zeroedTo;
    this.#target = zeroedTo;
  }

  /** Creates a file that holds `sizeBytes` zeros. */
  static async create(disk: Disk, path: string, sizeBytes = firstFillBytes): Promise<SegmentFile> {
    const file = await disk.open(path, "create-exclusive-durable");
    const segment = new SegmentFile(disk, path, file, 0);
    try {
      await segment.ensure(sizeBytes);
    } catch (error) {
      await segment.close();
      await disk.remove(path);
      throw error;
    }
    return segment;
  }

  /**
   * Opens an existing segment. Before appending, the caller must ensure that only zeros follow its
   * last record.
   */
  static async open(disk: Disk, path: string): Promise<SegmentFile> {
    const file = await disk.open(path, "read-write-durable");
    const sizeBytes = await file.size().catch((error) => closeAndThrow(error, () => file.close()));
    return new SegmentFile(disk, path, file, sizeBytes);
  }

  get zeroedTo(): number {
    return this.#zeroedTo;
  }

  /**
   * Keeps space preallocated ahead of `position`, up to a file size of `maxBytes`. Zeros are added a
   * chunk at a time as the log grows. Zeroing a whole segment at once would slow every append for
   * hundreds of milliseconds. A short log gets less, so that it uses little disk space.
   */
  fillAhead(position: number, maxBytes: number, stepBytes = chunkBytes): void {
    const wantedBytes = this.isSparse ? aheadBytes : Math.min(position, aheadBytes);
    if (this.#zeroedTo - position >= wantedBytes) return;
    const end = this.isSparse ? position + maxHoleBytes : position + wantedBytes;
    this.#fillTo(Math.min(maxBytes, Math.ceil(end / stepBytes) * stepBytes));
  }

  /**
   * Starts preallocating up to `sizeBytes` in the background. A failure is reported only if
   * `ensure` later needs the space.
   */
  #fillTo(sizeBytes: number): void {
    if (sizeBytes <= this.#target || this.#closed) return;
    this.#target = sizeBytes;
    this.#fill ??= this.#runFill();
  }

  /**
   * Resolves when the file is preallocated up to `end`. Rejects with the disk's error if that
   * fails. A nearly full disk also refuses space that is far beyond `neededTo`.
   */
  async ensure(end: number, neededTo: number = end): Promise<void> {
    this.#neededTo = neededTo;
    while (this.#zeroedTo < end && this.#fill !== undefined) await this.#step;
    if (this.#zeroedTo >= end) return;
    assert(!this.#closed, "cannot write to a closed segment");
    // Request only the space that is needed, because the disk may be almost full.
    this.#fillError = undefined;
    this.#fillTo(Math.ceil(end / pageBytes) * pageBytes);
    await this.#fill;
    if (this.#zeroedTo < end) throw this.#fillError;
  }

  /**
   * Durably writes source[0, length) at `position`. The caller must first await `ensure(position +
   * length)`.
   */
  write(source: Uint8Array, length: number, position: number, mayBlock = false): Promise<void> {
    assert(position + length <= this.#zeroedTo, "records must be written to preallocated space");
    this.#neededTo = position + length;
    if (!mayBlock) return this.#file.write(source, 0, length, position);
    // Messages to peers and replies leave first, and a series of writes cannot starve the event loop.
    return new Promise((resolve, reject) =>
      setImmediate(() => this.#file.write(source, 0, length, position, true).then(resolve, reject)),
    );
  }

  /** Removes a failed or torn write at [from, to). Only zeros may follow it. */
  async erase(from: number, to: number): Promise<void> {
    try {
      for (let at = from; at < to; at += chunkBytes) {
        await this.#file.write(zeros, 0, Math.min(chunkBytes, to - at), at);
      }
    } catch (error) {
      // Writing into a hole needs space, as does any write on a copy-on-write file system.
      if (!isNoSpace(error)) throw error;
      this.#target = 0;
      await this.#fill;
      await this.#resize(from);
      this.#zeroedTo = this.#target = from;
    }
  }

  /** Truncates a completed segment to `sizeBytes` and closes it. */
  async finish(sizeBytes: number): Promise<void> {
    this.#closed = true;
    await this.#fill;
    try {
      await this.#resize(sizeBytes);
    } finally {
      await this.#file.close();
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#fill;
    await this.#file.close();
  }

  async #resize(sizeBytes: number): Promise<void> {
    await this.#file.truncate(sizeBytes);
    await this.#file.datasync();
  }

  async #runFill(): Promise<void> {
    while (this.#zeroedTo < this.#target && !this.#closed) {
      const maxBytes = this.isSparse ? maxHoleBytes : chunkBytes;
      this.#step = this.#extend(Math.min(this.#target, this.#zeroedTo + maxBytes));
      await this.#step;
    }
    this.#fill = undefined;
  }

  async #extend(end: number): Promise<void> {
    const { freeBytes } = this.#disk;
    const isOptional = !this.isSparse && this.#zeroedTo >= this.#neededTo + firstFillBytes;
    try {
      if (isOptional && freeBytes && (await freeBytes(dirname(this.path))) < minFreeBytes)
        throw new Error("the disk is too full to preallocate the log");
      if (this.isSparse) await this.#resize(end);
      else await this.#file.write(zeros, 0, end - this.#zeroedTo, this.#zeroedTo);
      this.#zeroedTo = end;
    } catch (error) {
      this.#fillError = error;
      this.#target = this.#zeroedTo;
    }
  }
}
