// A segment that is open for appending. The file is filled with zeros in the background, and
// records are written only over durable zeros. An append therefore changes no file size or block
// allocation, which keeps its sync cheap. It also means that a torn write leaves sectors of zeros
// instead of a short file, which recovery relies on (see torn-write.ts).
//
// Invariant: the file is durably at least `zeroedTo` bytes long, and holds only zeros from the end
// of the log to `zeroedTo`.

import { assert } from "../../base/assert.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";

const chunkBytes = 1024 * 1024;
/** The number of bytes that are preallocated before a new file is used. */
const firstFillBytes = 256 * 1024;
const pageBytes = 4096;
const zeros = Buffer.alloc(chunkBytes);

export class SegmentFile {
  path: string;
  readonly #file: DiskFile;
  #zeroedTo: number;
  #target: number;
  /**
   * The background fill in progress, and the write of its current chunk. Neither promise rejects.
   */
  #fill: Promise<void> | undefined;
  #step: Promise<void> | undefined;
  #fillError: unknown;
  #closed = false;

  private constructor(path: string, file: DiskFile, zeroedTo: number) {
    this.path = path;
    this.#file = file;
    this.#zeroedTo = zeroedTo;
    this.#target = zeroedTo;
  }

  /** Creates a file that holds `sizeBytes` zeros. */
  static async create(disk: Disk, path: string, sizeBytes = firstFillBytes): Promise<SegmentFile> {
    const segment = new SegmentFile(path, await disk.open(path, "create-exclusive-durable"), 0);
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
    return new SegmentFile(path, file, await file.size());
  }

  get zeroedTo(): number {
    return this.#zeroedTo;
  }

  /**
   * Starts preallocating up to `sizeBytes` in the background. A failure is reported only if
   * `ensure` later needs the space.
   */
  fillTo(sizeBytes: number): void {
    if (sizeBytes <= this.#target || this.#closed) return;
    this.#target = sizeBytes;
    this.#fill ??= this.#runFill();
  }

  /**
   * Resolves when the file is preallocated up to `end`. Rejects with the disk's error if that
   * fails.
   */
  async ensure(end: number): Promise<void> {
    while (this.#zeroedTo < end && this.#fill !== undefined) await this.#step;
    if (this.#zeroedTo >= end) return;
    assert(!this.#closed, "cannot write to a closed segment");
    // Request only the space that is needed, because the disk may be almost full.
    this.#fillError = undefined;
    this.fillTo(Math.ceil(end / pageBytes) * pageBytes);
    await this.#fill;
    if (this.#zeroedTo < end) throw this.#fillError;
  }

  /**
   * Durably writes source[0, length) at `position`. The caller must first await `ensure(position +
   * length)`.
   */
  write(source: Uint8Array, length: number, position: number): Promise<void> {
    assert(position + length <= this.#zeroedTo, "records must be written to preallocated space");
    return this.#file.write(source, 0, length, position);
  }

  /** Overwrites [from, to) with zeros to remove a failed or torn write. */
  async erase(from: number, to: number): Promise<void> {
    for (let at = from; at < to; at += chunkBytes) {
      await this.#file.write(zeros, 0, Math.min(chunkBytes, to - at), at);
    }
  }

  /** Truncates a completed segment to `sizeBytes` and closes it. */
  async finish(sizeBytes: number): Promise<void> {
    this.#closed = true;
    await this.#fill;
    try {
      await this.#file.truncate(sizeBytes);
      await this.#file.datasync();
    } finally {
      await this.#file.close();
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#fill;
    await this.#file.close();
  }

  async #runFill(): Promise<void> {
    while (this.#zeroedTo < this.#target && !this.#closed) {
      this.#step = this.#fillChunk(Math.min(this.#target, this.#zeroedTo + chunkBytes));
      await this.#step;
    }
    this.#fill = undefined;
  }

  async #fillChunk(end: number): Promise<void> {
    try {
      await this.#file.write(zeros, 0, end - this.#zeroedTo, this.#zeroedTo);
      this.#zeroedTo = end;
    } catch (error) {
      this.#fillError = error;
      this.#target = this.#zeroedTo;
    }
  }
}
