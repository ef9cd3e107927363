// Synchronous file access for a worker thread that has nothing else to do. It blocks on each call,
// and so uses none of the few threads in libuv's pool.

import * as fs from "node:fs";
import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes.ts";
import type { BlockingCalls } from "../../base/log/logger.ts";
import { type Disk, type DiskFile, readNow } from "./disk.ts";

const readAheadBytes = 64 * 1024;
/**
 * Writes are synced in chunks of this size, because WAL writes wait behind each sync. If a chunk
 * takes longer than `maxChunkMs`, more syncs would only add delay, so the rest is written at once.
 */
const chunkBytes = 256 * 1024;
const maxChunkMs = 2;

/** Returns a disk that makes every system call through `calls`. */
export function blockingDisk(calls: BlockingCalls): Pick<Disk, "open"> {
  return {
    async open(path, mode) {
      assert(
        mode === "read" || mode === "create-exclusive-durable",
        "the blocking disk only reads files or creates new ones",
      );
      const run = <Result>(name: string, call: () => Result) => calls.run(name, path, call);
      const flags = mode === "read" ? "r" : "wx+";
      const descriptor = run("opening a file", () => fs.openSync(path, flags, 0o600));
      const read: DiskFile["readNow"] = (buffer, length, position) =>
        run("a read", () => readNow(descriptor, buffer, length, position));
      const sync = () => run("a sync", () => fs.fdatasyncSync(descriptor));
      return {
        read: async (buffer, position) => read(buffer, buffer.length, position),
        readNow: createReadAhead(read),
        async write(source, start, end, position) {
          for (let at = start, maxLength = chunkBytes; at < end; ) {
            const startedMs = performance.now();
            const length = Math.min(maxLength, end - at);
            at += run("a write", () =>
              fs.writeSync(descriptor, source, at, length, position + at - start),
            );
            sync();
            if (performance.now() - startedMs > maxChunkMs) maxLength = end - at;
          }
        },
        datasync: async () => sync(),
        truncate: async (bytes) =>
          run("resizing a file", () => fs.ftruncateSync(descriptor, bytes)),
        size: async () => run("a file lookup", () => fs.fstatSync(descriptor).size),
        close: async () => run("closing a file", () => fs.closeSync(descriptor)),
      };
    },
  };
}

/** Reads a file synchronously, for third-party interfaces that do not allow waiting. */
export function readFileNow(path: string): Buffer {
  return fs.readFileSync(path);
}

/**
 * Returns a `readNow` with a read-ahead buffer, for immutable files that are read sequentially in
 * small pieces.
 */
function createReadAhead(read: DiskFile["readNow"]): DiskFile["readNow"] {
  let ahead: Buffer | undefined;
  let [start, end] = [0, 0];
  return (buffer, length, position) => {
    if (length > readAheadBytes / 4) return read(buffer, length, position);
    ahead ??= Buffer.allocUnsafeSlow(readAheadBytes);
    if (position < start || position + length > end) {
      [start, end] = [position, position];
      end += read(ahead, readAheadBytes, position);
    }
    return copyRange(ahead, position - start, Math.min(position + length, end) - start, buffer, 0);
  };
}
