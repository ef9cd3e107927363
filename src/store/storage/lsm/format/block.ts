// The framing of blocks. A database file is a sequence of blocks, each with its total length (4
// bytes), its content and a CRC-32C of both (4 bytes).
//
// The checksum is seeded with the file's name and the block's offset, so an intact block in the
// wrong place is also detected as corruption. See docs/internals/storage-format.md.

import { readUint32, writeUint32 } from "../../../../base/bytes.ts";
import { updateCrc32c } from "../../../../base/encoding/crc32c.ts";

export const blockHeaderBytes = 4;
export const blockChecksumBytes = 4;
export const blockFrameBytes = blockHeaderBytes + blockChecksumBytes;
/**
 * Large enough for every block except one that holds a single large row. In particular it fits a
 * Bloom filter block, and a full history chunk with its key.
 */
export const maxRegularBlockBytes = 4160;

/** Returns the checksum seed for the blocks of a file. */
export function seedOf(fileName: string): number {
  return updateCrc32c(0, Buffer.from(fileName));
}

/** Fills in the length and the checksum of the block at bytes[start, end). */
export function sealBlock(
  bytes: Buffer,
  start: number,
  end: number,
  seed: number,
  offset: number,
): void {
  writeUint32(bytes, start, end - start);
  writeUint32(bytes, end - blockChecksumBytes, checksumOf(bytes, start, end, seed, offset));
}

export function isValidBlock(
  bytes: Buffer,
  start: number,
  end: number,
  seed: number,
  offset: number,
): boolean {
  if (end - start < blockFrameBytes || readUint32(bytes, start) !== end - start) return false;
  return (
    readUint32(bytes, end - blockChecksumBytes) === checksumOf(bytes, start, end, seed, offset)
  );
}

function checksumOf(
  bytes: Buffer,
  start: number,
  end: number,
  seed: number,
  offset: number,
): number {
  return updateCrc32c((seed ^ offset) >>> 0, bytes, start, end - blockChecksumBytes);
}
