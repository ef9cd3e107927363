// Removes large files without holding up the log. A file system that tells the device of every block it frees (`discard`)
// keeps other writes waiting meanwhile, 30 ms for 64 MB. So the name goes at once, and the blocks in pieces afterwards.

import { type FileHandle, open } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { SerialQueue } from "../../base/async/serial-queue.ts";

const chunkBytes = 1024 * 1024;
const pauseMs = 3;
/** Each holds a descriptor and its space. */
const maxWaiting = 64;

export class GradualRemover {
  #waiting = 0;
  readonly #removals = new SerialQueue();

  /** `unlink` takes the name away; `sync` makes that durable, so that no crash brings back half a file. */
  async remove(
    path: string,
    unlink: () => Promise<void>,
    sync: () => Promise<void>,
  ): Promise<void> {
    // Whatever keeps it from being opened, it can still go at once.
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
    this.#removals.run(() => shrink(file, sync).finally(close)).catch(() => {}); // closing has freed the rest
  }
}

async function shrink(file: FileHandle, sync: () => Promise<void>): Promise<void> {
  const { size, nlink } = await file.stat();
  // Under another name it is somebody's copy.
  if (nlink > 0 || size <= chunkBytes) return;
  await sync();
  for (let left = size - chunkBytes; left > 0; left -= chunkBytes) {
    await file.truncate(left);
    await sleep(pauseMs, undefined, { ref: false });
  }
}
