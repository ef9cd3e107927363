// Writes new files front to back, block by block, one file after another through the same buffer. Blocks are added
// without waiting; whoever adds them calls `drain` when it `isFull`.

import { join } from "node:path";
import { copyRange, emptyBytes } from "../../../../base/bytes.ts";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { sealBlock, seedOf } from "./block.ts";

/** Each write is durable by itself. The log's writes wait behind it at the disk, so it is short. */
const minWriteBytes = 1024 * 1024;
const maxWriteBytes = 8 * minWriteBytes;

export class FileWriter {
  name = "";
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

  /** The file is made when its first bytes are written. */
  begin(name: string): void {
    this.name = name;
    this.#seed = seedOf(name);
    this.#buffered = 0;
    this.#written = 0;
  }

  /** Where the next block goes. */
  get offset(): number {
    return this.#written + this.#buffered;
  }

  get isFull(): boolean {
    return this.#buffered >= minWriteBytes;
  }

  /** Who has a reason to go on when it `isFull` stops here. */
  get isOverfull(): boolean {
    return this.#buffered >= maxWriteBytes;
  }

  /** Seals block[0, length), and takes a copy. */
  addBlock(block: Buffer, length: number): void {
    const end = this.#buffered + length;
    if (end > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(end + Math.min(3 * end, minWriteBytes));
      this.#buffer.copy(larger, 0, 0, this.#buffered);
      this.#buffer = larger;
    }
    sealBlock(block, 0, length, this.#seed, this.offset);
    this.#buffered = copyRange(block, 0, length, this.#buffer, this.#buffered);
  }

  async drain(): Promise<void> {
    await this.#write();
  }

  /** Resolves to the file, still open and now the caller's, when all its bytes are durable. Its name is not yet. */
  async finish(): Promise<DiskFile> {
    const file = await this.#write();
    this.#file = undefined;
    return file;
  }

  /** After a failure; removing the file is the caller's. */
  async abandon(): Promise<void> {
    await this.#file?.close().catch(() => {}); // nothing in it counts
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
