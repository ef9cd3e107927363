// The file that is to be the log's next segment, filled with zeros in the background. A log that needs it sooner takes
// it as far as it has come: on a busy member all 64 MB would keep every write waiting for a tenth of a second.

import { join } from "node:path";
import type { Disk } from "../../io/disk/disk.ts";
import { SegmentFile } from "./segment-file.ts";

export class SpareSegment {
  readonly #path: string;
  readonly #disk: Disk;
  /** Resolves to undefined when it could not be made; that is tried again when it is needed. */
  #prepared: Promise<SegmentFile | undefined> | undefined;

  constructor(folder: string, disk: Disk) {
    this.#path = join(folder, "0.tmp");
    this.#disk = disk;
  }

  /** Does nothing when it has been called since the last `take`. */
  prepare(sizeBytes: number): void {
    if (this.#prepared !== undefined) return;
    const prepared = this.#create().catch(() => undefined);
    this.#prepared = prepared;
    void prepared.then((file) =>
      file?.ensure(sizeBytes).catch(() => {
        // The last of the disk is of more use to the database. What can not be removed now is by the next one.
        if (this.#prepared === prepared) this.#prepared = this.#remove(file).catch(() => undefined);
      }),
    );
  }

  /** The caller renames or removes the file before it prepares the next. */
  async take(): Promise<SegmentFile> {
    return (await this.#letGo()) ?? this.#create();
  }

  async close(): Promise<void> {
    const file = await this.#letGo();
    if (file !== undefined) await this.#remove(file);
  }

  #letGo(): Promise<SegmentFile | undefined> | undefined {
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
