// Preallocates the start of the WAL's next segment in the background. If the WAL needs the file before
// that is done, it takes the file as it is, because waiting would stall writes.

import { join } from "node:path";
import type { Disk } from "../../io/disk/disk.ts";
import { SegmentFile } from "./segment-file.ts";

export class SpareSegment {
  readonly #path: string;
  readonly #disk: Disk;
  /**
   * The spare file. It resolves to undefined if preparing the file failed, and `take` then tries
   * again.
   */
  #prepared: Promise<SegmentFile | undefined> | undefined;

  constructor(folder: string, disk: Disk) {
    this.#path = join(folder, "0.tmp");
    this.#disk = disk;
  }

  /**
   * Starts preparing the spare file. Does nothing if it was already called since the last `take`.
   */
  prepare(sizeBytes: number, isSparse: boolean): void {
    if (this.#prepared !== undefined) return;
    const prepared = this.#create().catch(() => undefined);
    this.#prepared = prepared;
    void prepared.then((file) => {
      if (file === undefined) return;
      file.isSparse = isSparse;
      file.ensure(sizeBytes, 0).catch(() => {
        // Free the space, because the database needs it more. If removal fails, the next `#create`
        // removes the file.
        if (this.#prepared === prepared) this.#prepared = this.#remove(file).catch(() => undefined);
      });
    });
  }

  /**
   * Returns the spare file, creating it if necessary. The caller must rename or remove it before
   * calling `prepare` again.
   */
  async take(): Promise<SegmentFile> {
    return (await this.#takePrepared()) ?? this.#create();
  }

  /** Resolves to whether the spare file exists, after an attempt to create it. */
  async isAvailable(): Promise<boolean> {
    this.#prepared = Promise.resolve(await this.take().catch(() => undefined));
    return (await this.#prepared) !== undefined;
  }

  async close(): Promise<void> {
    const file = await this.#takePrepared();
    if (file !== undefined) await this.#remove(file);
  }

  #takePrepared(): Promise<SegmentFile | undefined> | undefined {
    const prepared = this.#prepared;
    this.#prepared = undefined;
    return prepared;
  }

  async #create(): Promise<SegmentFile> {
    await this.#disk.remove(this.#path);
    return SegmentFile.create(this.#disk, this.#path);
  }

  async #remove(file: SegmentFile): Promise<undefined> {
    await file.close();
    await this.#disk.remove(this.#path);
  }
}
