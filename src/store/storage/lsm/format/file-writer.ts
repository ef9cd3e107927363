// Writes new database files sequentially, one after another through the same buffer. Adding a block
// never waits, so the caller must call `drain` when `isFull` is true.

import { join } from "node:path";
import { copyRange, emptyBytes } from "../../../../base/bytes.ts";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { sealBlock, seedOf } from "./block.ts";

const growthBytes = 1024 * 1024;
const maxWriteBytes = 4 * 1024 * 1024;

export class FileWriter {
  name = "";
  #writeBytes = 0;
  readonly #disk: Pick<Disk, "open">;
  readonly #folder: string;
  #file: DiskFile | undefined;
  #seed = 0;
  #buffer: Buffer = emptyBytes;
  #buffered = 0;
  #written = 0;

  constructor(folder: string, disk: Pick<Disk, "open">) {
    this.#folder = folder;
    this.#disk = disk;
  }

  /** Starts the next file. The file is created when its first bytes are written. */
  begin(name: string, writeBytes = this.#writeBytes): void {
    this.#writeBytes = writeBytes;
    this.name = name;
    this.#seed = seedOf(name);
    this.#buffered = 0;
    this.#written = 0;
  }

  /** File offset of the next block. */
  get offset(): number {
    return this.#written + this.#buffered;
  }

  get bufferedBytes(): number {
    return this.#buffered;
  }

  get isFull(): boolean {
    return this.#buffered >= this.#writeBytes;
  }

  /**
   * Whether the buffer has reached its hard limit. A caller may delay `drain` past `isFull`, but
   * not past this.
   */
  get isOverfull(): boolean {
    return this.#buffered >= maxWriteBytes;
  }

  /** Fills in the length and checksum of block[0, length) and appends a copy of it. */
  addBlock(block: Buffer, length: number): void {
    const end = this.#buffered + length;
    if (end > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(end + Math.min(3 * end, growthBytes));
      this.#buffer.copy(larger, 0, 0, this.#buffered);
      this.#buffer = larger;
    }
    sealBlock(block, 0, length, this.#seed, this.offset);
    this.#buffered = copyRange(block, 0, length, this.#buffer, this.#buffered);
  }

  async drain(): Promise<void> {
    await this.#write();
  }

  /**
   * Writes the remaining bytes and resolves to the open file, which the caller now owns. The
   * contents are durable, but the directory entry is not yet.
   */
  async finish(): Promise<DiskFile> {
    const file = await this.#write();
    this.#file = undefined;
    return file;
  }

  /** Closes the file after a failure. The caller is responsible for removing it. */
  async abandon(): Promise<void> {
    await this.#file?.close().catch(() => {}); // the file's contents are discarded anyway
    this.#file = undefined;
  }

  async #write(): Promise<DiskFile> {
    this.#file ??= await this.#disk.open(join(this.#folder, this.name), "create-exclusive-durable");
    await this.#file.write(this.#buffer, 0, this.#buffered, this.#written);
    this.#written += this.#buffered;
    this.#buffered = 0;
    return this.#file;
  }
}
