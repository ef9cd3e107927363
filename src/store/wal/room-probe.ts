// Finds out whether the log's folder has room again, by writing a file of zeros and removing it: the free space that
// a file system reports says nothing of a user's quota. What a crash leaves of the file goes when the log is opened.

import { join } from "node:path";
import type { Disk } from "../../io/disk/disk.ts";
import { SegmentFile } from "./segment-file.ts";

const minProbeBytes = 256 * 1024;
const maxProbeBytes = 4 * 1024 * 1024;

export class RoomProbe {
  readonly #path: string;
  readonly #disk: Disk;
  #running: Promise<boolean> | undefined;
  #isClosed = false;

  constructor(folder: string, disk: Disk) {
    this.#path = join(folder, "room.tmp");
    this.#disk = disk;
  }

  /** Never rejects. Calls that overlap share one answer. */
  async hasRoom(sizeBytes: number): Promise<boolean> {
    if (this.#isClosed) return false;
    this.#running ??= this.#write(sizeBytes).finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  /** The folder is not touched afterwards. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running;
  }

  async #write(wantedBytes: number): Promise<boolean> {
    const sizeBytes = Math.min(Math.max(wantedBytes, minProbeBytes), maxProbeBytes);
    try {
      await this.#disk.remove(this.#path);
      const file = await SegmentFile.create(this.#disk, this.#path, sizeBytes);
      await file.close();
      await this.#disk.remove(this.#path);
      return true;
    } catch {
      return false;
    }
  }
}
