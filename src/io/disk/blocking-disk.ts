// The machine's files for a thread that has nothing else to do: it waits for each call itself, and takes none of the
// few threads that Node has for files.

import * as fs from "node:fs";
import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes.ts";
import { type Disk, type DiskFile, readNow } from "./disk.ts";

const readAheadBytes = 64 * 1024;
/** The log's writes wait behind each piece. On a disk where even that takes long, more syncs would only add to it. */
const chunkBytes = 256 * 1024;
const maxChunkMs = 2;

export const blockingDisk: Pick<Disk, "open"> = {
  async open(path, mode) {
    assert(
      mode === "read" || mode === "create-exclusive-durable",
      "files are read or made anew here",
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

/** For interfaces of others that leave no way to wait. */
export function readFileNow(path: string): Buffer {
  return fs.readFileSync(path);
}

/** For files that do not change, and are read front to back in small pieces. */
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
