// A hash of texts that is the same in every process and on every machine: for sharing keys out, never for secrets.

/** 32 bits: FNV-1a over UTF-16 units, mixed once more, as alone it puts similar texts next to each other. */
export function hashText(text: string): number {
  let hash = 0x811c_9dc5;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193);
  }
  return mixBits(hash);
}

/** Each bit of the result depends on all of `bits` (the end of MurmurHash3). */
export function mixBits(bits: number): number {
  let mixed = Math.imul(bits ^ (bits >>> 16), 0x85eb_ca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
