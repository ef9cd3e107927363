// The Bloom filter of an SSTable, with a false positive rate of about 1 in 1,000. It matters
// because every put of a new key looks for that key in every sorted run.
//
// The filter is blocked: all bits of a key are in one 64-byte line, and 64 lines form a block. A
// probe therefore costs one CPU cache miss, plus one read if the block is not in the block cache.

import { blockFrameBytes } from "./block.ts";

export const lineBytes = 64;
export const linesPerBlock = 64;
const bitsPerKey = 16;
const probesPerKey = 8;
/** 2^32 divided by the golden ratio. */
const goldenRatio = 0x9e3779b9;

/** Hashes a key with FNV-1a followed by MurmurHash3's finalizer. */
export function hashKey(key: Uint8Array, length: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < length; at++) hash = Math.imul(hash ^ (key[at] as number), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

export function linesFor(rows: number): number {
  return Math.ceil((rows * bitsPerKey) / (8 * lineBytes));
}

/** Returns the size in the file of the filter for `rows` rows, including its blocks' framing. */
export function filterBytesFor(rows: number): number {
  const lines = linesFor(rows);
  return lines * lineBytes + Math.ceil(lines / linesPerBlock) * blockFrameBytes;
}

export function lineOf(hash: number, lines: number): number {
  return (hash >>> 1) % lines;
}

/** Builds the filter for the given key hashes and returns its lines, concatenated. */
export function buildFilter(hashes: Int32Array): Buffer {
  const lines = linesFor(hashes.length);
  const filter = Buffer.alloc(lines * lineBytes);
  for (let row = 0; row < hashes.length; row++) {
    let hash = hashes[row] as number;
    const start = lineOf(hash, lines) * lineBytes;
    for (let i = 0; i < probesPerKey; i++) {
      hash = Math.imul(hash, goldenRatio);
      const at = start + (hash >>> 26);
      filter[at] = (filter[at] as number) | (1 << ((hash >>> 23) & 7));
    }
  }
  return filter;
}

/** Probes the line at offset `start`. Returns false if the key is definitely absent. */
export function lineMayContain(bytes: Uint8Array, start: number, hash: number): boolean {
  let all = 1;
  for (let i = 1; i <= probesPerKey; i++) {
    hash = Math.imul(hash, goldenRatio);
    all &= (bytes[start + (hash >>> 26)] as number) >> ((hash >>> 23) & 7);
    // Test once, halfway, instead of after each bit. The CPU can predict this branch, so it
    // continues with the next run while the line is still loading.
    if (i === probesPerKey / 2 && all === 0) return false;
  }
  return all === 1;
}
