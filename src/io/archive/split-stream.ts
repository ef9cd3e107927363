// Content-defined chunking with a gear hash. A boundary depends on the 32 bytes before it, so an
// insertion or deletion changes only the chunks around it. Other constants would still be correct,
// but new chunks would no longer match stored ones.

import { createHash } from "node:crypto";

const minChunkBytes = 32 * 1024;
export const maxChunkBytes = 256 * 1024;
/** A boundary needs this many leading zero bits, which makes the average chunk 64 KiB. */
const boundaryBits = 15;
const gear = Int32Array.from({ length: 256 }, (_, byte) =>
  createHash("sha256").update(Uint8Array.of(byte)).digest().readInt32BE(),
);

/** Yields the same chunks however `source` divides its bytes. */
export async function* splitStream(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0);
  const cut = () => {
    const chunk = rest.subarray(0, findBoundary(rest));
    rest = rest.subarray(chunk.length);
    return chunk;
  };
  for await (const bytes of source) {
    rest = Buffer.concat([rest, bytes]);
    while (rest.length >= maxChunkBytes) yield cut();
  }
  while (rest.length > 0) yield cut();
}

function findBoundary(bytes: Buffer): number {
  const end = Math.min(bytes.length, maxChunkBytes);
  for (let at = minChunkBytes - 32, hash = 0; at < end; at++) {
    hash = ((hash << 1) + (gear[bytes[at] as number] as number)) | 0;
    if (hash >>> (32 - boundaryBits) === 0 && at >= minChunkBytes) return at + 1;
  }
  return end;
}
