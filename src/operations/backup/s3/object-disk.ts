// Presents an S3 object as a file on a disk, so that the readers of local backups can read it. It
// fetches small ranges on demand, so reading a backup's metadata does not download the backup. The
// ranges grow while the reads are sequential.

import { type Disk, type DiskFile, systemDisk } from "../../../io/disk/disk.ts";
import type { ObjectRange, ReadRange } from "./s3-bucket.ts";

const minRangeBytes = 16 * 1024;
const maxRangeBytes = 1024 * 1024;
const maxCachedRanges = 6;

/**
 * Calls `use` with a disk on which every path opens the object. If a request fails, this rejects
 * with that failure, whatever `use` made of it. The readers report any I/O error as damage, and an
 * outage must not make a backup look damaged.
 */
export async function withObjectDisk<Result>(
  readRange: ReadRange,
  use: (disk: Disk) => Promise<Result>,
): Promise<Result> {
  const file = new ObjectFile(readRange);
  const disk: Disk = {
    ...systemDisk,
    open: () => file.size().then(() => file),
    modifiedAt: () => file.modifiedAt(),
  };
  return use(disk).finally(() => file.throwIfFailed());
}

class ObjectFile implements DiskFile {
  readonly #readRange: ReadRange;
  /** The latest ranges, newest first. */
  #ranges: ObjectRange[] = [];
  #first: Promise<ObjectRange> | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(readRange: ReadRange) {
    this.#readRange = readRange;
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    const length = Math.max(0, Math.min(buffer.length, (await this.size()) - position));
    for (let filled = 0; filled < length; ) {
      const at = position + filled;
      const { start, bytes } = await this.#rangeAt(at, length - filled);
      const part = bytes.subarray(at - start, at - start + length - filled);
      buffer.set(part, filled);
      filled += part.length;
    }
    return length;
  }

  async size(): Promise<number> {
    return (await this.#firstRange()).sizeBytes;
  }

  async modifiedAt(): Promise<number | undefined> {
    return (await this.#firstRange()).modifiedMs;
  }

  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error;
  }

  async close(): Promise<void> {}

  readNow = unsupported;
  write = unsupported;
  datasync = unsupported;
  truncate = unsupported;

  #firstRange(): Promise<ObjectRange> {
    this.#first ??= this.#fetch(0, minRangeBytes);
    return this.#first;
  }

  async #rangeAt(at: number, wantedBytes: number): Promise<ObjectRange> {
    const cached = this.#ranges.find(
      ({ start, bytes }) => start <= at && at < start + bytes.length,
    );
    if (cached !== undefined) return cached;
    const previous = this.#ranges.find(({ start, bytes }) => start + bytes.length === at);
    const start = previous ? at : at - (at % minRangeBytes);
    const aheadBytes = previous ? 2 * previous.bytes.length : minRangeBytes;
    const length = Math.max(aheadBytes, at - start + wantedBytes);
    return this.#fetch(start, Math.min(length, maxRangeBytes));
  }

  async #fetch(start: number, length: number): Promise<ObjectRange> {
    this.throwIfFailed();
    const range = await this.#readRange(start, length).catch((error) => {
      this.#failure ??= { error };
      throw error;
    });
    this.#ranges = [range, ...this.#ranges].slice(0, maxCachedRanges);
    return range;
  }
}

function unsupported(): never {
  throw new Error("an S3 object supports only asynchronous reads");
}
