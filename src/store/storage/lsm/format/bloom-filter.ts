// A segment's Bloom filter: tells of all but 1 in 1,000 absent keys that they are absent, which every put of a new key
// asks of every run. All bits of a key lie in one line of 64 bytes, 64 lines are a block: a question costs one miss of
// the processor's cache, and one read when the block is not in ours.

export const lineBytes = 64;
export const linesPerBlock = 64;
const bitsPerKey = 16;
const bitsSet = 8;
/** 2^32 divided by the golden ratio. */
const spread = 0x9e3779b9;

/** FNV-1a, then mixed as MurmurHash3 ends. */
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

export function lineOf(hash: number, lines: number): number {
  return (hash >>> 1) % lines;
}

/** All lines, one after another. */
export function buildFilter(hashes: Int32Array): Buffer {
  const lines = linesFor(hashes.length);
  const filter = Buffer.alloc(lines * lineBytes);
  for (let row = 0; row < hashes.length; row++) {
    let hash = hashes[row] as number;
    const start = lineOf(hash, lines) * lineBytes;
    for (let i = 0; i < bitsSet; i++) {
      hash = Math.imul(hash, spread);
      const at = start + (hash >>> 26);
      filter[at] = (filter[at] as number) | (1 << ((hash >>> 23) & 7));
    }
  }
  return filter;
}

/** False: the key is not there. `start`: of its line. */
export function lineMayHold(bytes: Uint8Array, start: number, hash: number): boolean {
  let all = 1;
  for (let i = 1; i <= bitsSet; i++) {
    hash = Math.imul(hash, spread);
    all &= (bytes[start + (hash >>> 26)] as number) >> ((hash >>> 23) & 7);
    // Not after each bit: this the processor can foresee, and goes on to the next run while it waits for the line.
    if (i === bitsSet / 2 && all === 0) return false;
  }
  return all === 1;
}
