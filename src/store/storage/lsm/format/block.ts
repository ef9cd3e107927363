// A file is nothing but blocks: length of the whole (4 bytes), content, CRC-32C of both (4 bytes). The sum begins with
// the file's name and the block's offset, so a sound block in the wrong place is damage too. See docs/storage.md.

import { readUint32, writeUint32 } from "../../../../base/bytes.ts";
import { updateCrc32c } from "../../../../base/encoding/crc32c.ts";

export const blockHeadBytes = 4;
export const blockSumBytes = 4;
export const blockFrameBytes = blockHeadBytes + blockSumBytes;
/** Holds any block but one of a single large row: a page of a filter, a full chunk of history with its key. */
export const maxUsualBlockBytes = 4160;

/** What the sums of a file begin with. */
export function seedOf(fileName: string): number {
  return updateCrc32c(0, Buffer.from(fileName));
}

/** Writes length and sum around the content in bytes[start, end). */
export function sealBlock(
  bytes: Buffer,
  start: number,
  end: number,
  seed: number,
  offset: number,
): void {
  writeUint32(bytes, start, end - start);
  writeUint32(bytes, end - blockSumBytes, sumOf(bytes, start, end, seed, offset));
}

export function isSoundBlock(
  bytes: Buffer,
  start: number,
  end: number,
  seed: number,
  offset: number,
): boolean {
  if (end - start < blockFrameBytes || readUint32(bytes, start) !== end - start) return false;
  return readUint32(bytes, end - blockSumBytes) === sumOf(bytes, start, end, seed, offset);
}

function sumOf(bytes: Buffer, start: number, end: number, seed: number, offset: number): number {
  return updateCrc32c((seed ^ offset) >>> 0, bytes, start, end - blockSumBytes);
}
