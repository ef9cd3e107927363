// Removes large files without stalling the WAL. A file system mounted with `discard` reports every
// freed block to the device, and blocks other writes meanwhile (30 ms for 64 MB). The file is
// therefore unlinked at once, but its blocks are freed in chunks afterwards.

import { type FileHandle, open } from "node:fs/promises";
import { SerialQueue } from "../../base/async/serial-queue.ts";

const chunkBytes = 1024 * 1024;
const pauseMs = 3;
/**
 * Maximum number of queued files. Each holds a descriptor and its disk space. Further files are
 * freed at once.
 */
const maxWaiting = 64;

export class GradualRemover {
  #waiting = 0;
  readonly #removals = new SerialQueue();

  /**
   * Removes the file at `path`. `unlink` removes the name. `sync` makes that durable before the
   * file is truncated, so that a crash cannot bring back a partial file.
   */
  async remove(
    path: string,
    unlink: () => Promise<void>,
    sync: () => Promise<void>,
  ): Promise<void> {
    // If the file cannot be opened, it is simply removed in one step.
    const file =
      this.#waiting < maxWaiting ? await open(path, "r+").catch(() => undefined) : undefined;
    try {
      await unlink();
    } finally {
      if (file) this.#queue(file, sync);
    }
  }

  whenIdle(): Promise<void> {
    return this.#removals.whenIdle();
  }

  #queue(file: FileHandle, sync: () => Promise<void>): void {
    this.#waiting++;
    const close = () => {
      this.#waiting--;
      return file.close();
    };
    // If truncation fails, closing the file frees the rest.
    this.#removals.run(() => shrink(file, sync).finally(close)).catch(() => {});
  }
}

async function shrink(file: FileHandle, sync: () => Promise<void>): Promise<void> {
  const { size, nlink } = await file.stat();
  // A file with another hard link is still in use and must not be truncated.
  if (nlink > 0 || size <= chunkBytes) return;
  await sync();
  for (let left = size - chunkBytes; left > 0; left -= chunkBytes) {
    await file.truncate(left);
    await new Promise((resolve) => setTimeout(resolve, pauseMs).unref());
  }
}
