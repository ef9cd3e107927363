// Presents an S3 object as a file on a disk, so that the readers of local backups can read it. It
// fetches blocks on demand, so reading a full backup's metadata does not download the backup.

import { type Disk, type DiskFile, systemDisk } from "../../../io/disk/disk.ts";
import type { ObjectRange } from "./s3-bucket.ts";

const blockBytes = 1024 * 1024;
const maxCachedBlocks = 4;

/** Reads a range of the object, or resolves to undefined if the object does not exist. */
type ReadRange = (start: number, length: number) => Promise<ObjectRange | undefined>;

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
  /** The blocks by index, least recently used first. */
  readonly #blocks = new Map<number, Promise<ObjectRange>>();
  #first: Promise<ObjectRange> | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(readRange: ReadRange) {
    this.#readRange = readRange;
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    const length = Math.max(0, Math.min(buffer.length, (await this.size()) - position));
    for (let filled = 0; filled < length; ) {
      const at = position + filled;
      const { bytes } = await this.#block(Math.floor(at / blockBytes));
      const part = bytes.subarray(at % blockBytes, (at % blockBytes) + length - filled);
      if (part.length === 0) return filled;
      buffer.set(part, filled);
      filled += part.length;
    }
    return length;
  }

  async size(): Promise<number> {
    return (await this.#block(0)).sizeBytes;
  }

  async modifiedAt(): Promise<number | undefined> {
    return (await this.#block(0)).modifiedMs;
  }

  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error;
  }

  async close(): Promise<void> {}

  readNow = unsupported;
  write = unsupported;
  datasync = unsupported;
  truncate = unsupported;

  #block(index: number): Promise<ObjectRange> {
    this.#first ??= this.#fetch(0);
    if (index === 0) return this.#first;
    const block = this.#blocks.get(index) ?? this.#fetch(index);
    this.#blocks.delete(index);
    this.#blocks.set(index, block);
    const [oldest = 0] = this.#blocks.keys();
    if (this.#blocks.size > maxCachedBlocks) this.#blocks.delete(oldest);
    return block;
  }

  async #fetch(index: number): Promise<ObjectRange> {
    this.throwIfFailed();
    const range = await this.#readRange(index * blockBytes, blockBytes).catch((error) => {
      this.#failure ??= { error };
      throw error;
    });
    if (range !== undefined) return range;
    throw Object.assign(new Error("the object does not exist"), { code: "ENOENT" });
  }
}

function unsupported(): never {
  throw new Error("an S3 object supports only asynchronous reads");
}
