// Sequential access to the `history` table, whose rows are the chunks of history-chunk.ts.

import type { Backend } from "../../storage/backend.ts";
import { ChunkReader, maxChunkBytes } from "./history-chunk.ts";
import { unpackChunk } from "./packed-chunk.ts";
import { mainOfKey, revisionKey, subOfKey } from "./row-codec.ts";

/**
 * Returns the key of the last chunk that starts at or before revision (`main`, `sub`), or undefined
 * if there is none.
 */
export function chunkKeyOf(backend: Backend, main: number, sub = 0): Buffer | undefined {
  let found: Buffer | undefined;
  const range = { end: revisionKey(Math.max(0, main), sub + 1), reverse: true, limit: 1 };
  backend.scanKeys("history", range, (key) => {
    found = Buffer.from(key);
    return false;
  });
  return found;
}

/**
 * Visits the stored chunks from key `start` through the last one that starts at or before revision
 * `lastMain`. `plain` is scratch space for unpacking.
 */
export function walkChunks(
  backend: Pick<Backend, "scan">,
  start: Buffer | undefined,
  lastMain: number,
  visit: (chunk: ChunkReader, key: Buffer, storedBytes: number) => boolean | undefined,
  plain: Buffer = Buffer.allocUnsafe(maxChunkBytes),
): void {
  const reader = new ChunkReader();
  const range = {
    ...(start && { start }),
    end: revisionKey(lastMain + 1, 0),
  };
  backend.scan("history", range, (key, stored) => {
    const main = mainOfKey(key);
    const bytes = unpackChunk(stored, main, plain);
    return visit(reader.reset(bytes, 0, bytes.length, main, subOfKey(key)), key, stored.length);
  });
}
