// A string hash that is the same in every process and on every machine. It is meant for
// distributing keys and is not cryptographic.

/**
 * Returns a 32-bit FNV-1a hash of the UTF-16 code units. A final mixing step is needed because
 * FNV-1a alone gives similar strings nearby hashes.
 */
export function hashText(text: string): number {
  let hash = 0x811c_9dc5;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193);
  }
  return mixBits(hash);
}

/** Applies the finalizer of MurmurHash3, so that each output bit depends on all input bits. */
export function mixBits(bits: number): number {
  let mixed = Math.imul(bits ^ (bits >>> 16), 0x85eb_ca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
