// Synchronous file access for a worker thread that has nothing else to do. It blocks on each call,
// and so uses none of the few threads in libuv's pool.

import * as fs from "node:fs";
import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes.ts";
import { type Disk, type DiskFile, readNow } from "./disk.ts";

const readAheadBytes = 64 * 1024;
/**
 * Writes are synced in chunks of this size, because WAL writes wait behind each sync. If a chunk
 * takes longer than `maxChunkMs`, more syncs would only add delay, so the rest is written at once.
 */
const chunkBytes = 256 * 1024;
const maxChunkMs = 2;

export const blockingDisk: Pick<Disk, "open"> = {
  async open(path, mode) {
    assert(
      mode === "read" || mode === "create-exclusive-durable",
      "the blocking disk only reads files or creates new ones",
    );
    const descriptor = fs.openSync(path, mode === "read" ? "r" : "wx+", 0o600);
    return {
      read: async (buffer, position) => readNow(descriptor, buffer, buffer.length, position),
      readNow: createReadAhead(descriptor),
      async write(source, start, end, position) {
        for (let at = start, maxLength = chunkBytes; at < end; ) {
          const startedMs = performance.now();
          at += fs.writeSync(
            descriptor,
            source,
            at,
            Math.min(maxLength, end - at),
            position + at - start,
          );
          fs.fdatasyncSync(descriptor);
          if (performance.now() - startedMs > maxChunkMs) maxLength = end - at;
        }
      },
      datasync: async () => fs.fdatasyncSync(descriptor),
      truncate: async (sizeBytes) => fs.ftruncateSync(descriptor, sizeBytes),
      size: async () => fs.fstatSync(descriptor).size,
      close: async () => fs.closeSync(descriptor),
    };
  },
};

/** Reads a file synchronously, for third-party interfaces that do not allow waiting. */
export function readFileNow(path: string): Buffer {
  return fs.readFileSync(path);
}

/**
 * Returns a `readNow` with a read-ahead buffer, for immutable files that are read sequentially in
 * small pieces.
 */
function createReadAhead(descriptor: number): DiskFile["readNow"] {
  let ahead: Buffer | undefined;
  let [start, end] = [0, 0];
  return (buffer, length, position) => {
    if (length > readAheadBytes / 4) return readNow(descriptor, buffer, length, position);
    ahead ??= Buffer.allocUnsafeSlow(readAheadBytes);
    if (position < start || position + length > end) {
      [start, end] = [position, position];
      end += readNow(descriptor, ahead, readAheadBytes, position);
    }
    return copyRange(ahead, position - start, Math.min(position + length, end) - start, buffer, 0);
  };
}
