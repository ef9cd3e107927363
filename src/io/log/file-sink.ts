// Writes log lines to a file or a terminal on libuv's thread pool.

import * as fs from "node:fs";
import { promisify } from "node:util";
import { requireFile } from "../disk/disk.ts";
import type { LogSink } from "./log-output.ts";

/** Delay before a write to a full descriptor in non-blocking mode is repeated. */
const retryMs = 10;

export class FileSink implements LogSink {
  readonly usesThreadPool = true;
  descriptor: number | undefined;
  /** The file's inode, and its size when it was opened plus the bytes that were written since. */
  inode = 0;
  sizeBytes = 0;

  constructor(descriptor?: number) {
    this.descriptor = descriptor;
  }

  /** Opens a file for appending, closes the previous one, and returns the new file's status. */
  async open(path: string, mode = 0o600): Promise<fs.Stats> {
    const previous = this.descriptor;
    // Close the old descriptor only after the new file is open. Otherwise a failed open would leave
    // a stale descriptor number, and later lines would go to whichever file reuses it.
    this.descriptor = await promisify(fs.open)(path, "a", mode);
    if (previous !== undefined) fs.close(previous, () => {});
    const stats = requireFile(await promisify(fs.fstat)(this.descriptor));
    this.inode = stats.ino;
    this.sizeBytes = stats.size;
    return stats;
  }

  /** No write may be in flight. */
  close(): void {
    if (this.descriptor !== undefined) fs.close(this.descriptor, () => {});
    this.descriptor = undefined;
  }

  write(bytes: Buffer): Promise<void> {
    const { descriptor } = this;
    return new Promise((resolve, reject) => {
      if (descriptor === undefined) return reject(new Error("the file could not be opened"));
      const writeFrom = (at: number) =>
        fs.write(descriptor, bytes, at, bytes.length - at, null, (error, count) => {
          if (!error) this.sizeBytes += count;
          if (error?.code === "EAGAIN") setTimeout(writeFrom, retryMs, at);
          else if (error) reject(error);
          else if (at + count < bytes.length) writeFrom(at + count);
          else resolve();
        });
      writeFrom(0);
    });
  }
}
