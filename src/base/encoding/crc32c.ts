// Incremental CRC-32C (Castagnoli). The checksum of `a` followed by `b` is
// updateCrc32c(updateCrc32c(0, a), b).
//
// Short inputs use slicing-by-16 in JavaScript, and long inputs use the native library. These are
// the measured times per call, in ns, on Node 20 on a busy 2-core machine:
//
//                                          50 B   300 B   4 KB
//     slicing-by-8 on bytes                  66     208   2538
//     slicing-by-16 on bytes                 41     191   2377
//     slicing-by-16 on a reused DataView     36     155   1598
//     @node-rs/crc32, with its subarray     169     189    559

import { optionalAddon } from "../optional-addon.ts";

const native = optionalAddon("@node-rs/crc32");
export const hasNativeCrc32c = native !== undefined;
/** Inputs of at least this length go to `longCrc32c`. */
const longBytes = 400;
const longCrc32c = native?.crc32c ?? portableCrc32c;
const polynomial = 0x82f6_3b78 | 0;
const table = makeTable();
/** The tables of `shiftsFor`, which are built on first use. */
const shiftTables: Int32Array[] = [];
const shiftBase = 8192;

/** Extends the checksum `crc` with source[start, end). Pass 0 to start a new checksum. */
export function updateCrc32c(
  crc: number,
  source: Uint8Array,
  start = 0,
  end = source.length,
): number {
  if (end - start >= longBytes) return longCrc32c(source.subarray(start, end), crc);
  let c = ~crc;
  let at = start;
  for (const last = end - 16; at <= last; at += 16) {
    c =
      t(3840, c ^ byte(source, at)) ^
      t(3584, (c >>> 8) ^ byte(source, at + 1)) ^
      t(3328, (c >>> 16) ^ byte(source, at + 2)) ^
      t(3072, (c >>> 24) ^ byte(source, at + 3)) ^
      t(2816, byte(source, at + 4)) ^
      t(2560, byte(source, at + 5)) ^
      t(2304, byte(source, at + 6)) ^
      t(2048, byte(source, at + 7)) ^
      t(1792, byte(source, at + 8)) ^
      t(1536, byte(source, at + 9)) ^
      t(1280, byte(source, at + 10)) ^
      t(1024, byte(source, at + 11)) ^
      t(768, byte(source, at + 12)) ^
      t(512, byte(source, at + 13)) ^
      t(256, byte(source, at + 14)) ^
      t(0, byte(source, at + 15));
  }
  for (; at < end; at++) c = (c >>> 8) ^ t(0, c ^ byte(source, at));
  return ~c >>> 0;
}

/** Like `updateCrc32c`, but faster for a caller that keeps a DataView over a reused buffer. */
export function updateCrc32cView(crc: number, view: DataView, start: number, end: number): number {
  if (end - start >= 2 * longBytes && native !== undefined) {
    return longCrc32c(new Uint8Array(view.buffer, view.byteOffset + start, end - start), crc);
  }
  let c = ~crc;
  let at = start;
  for (const last = end - 16; at <= last; at += 16) {
    const w = view.getInt32(at, true) ^ c;
    const x = view.getInt32(at + 4, true);
    const y = view.getInt32(at + 8, true);
    const z = view.getInt32(at + 12, true);
    c =
      t(3840, w) ^
      t(3584, w >>> 8) ^
      t(3328, w >>> 16) ^
      t(3072, w >>> 24) ^
      (t(2816, x) ^ t(2560, x >>> 8) ^ t(2304, x >>> 16) ^ t(2048, x >>> 24)) ^
      (t(1792, y) ^ t(1536, y >>> 8) ^ t(1280, y >>> 16) ^ t(1024, y >>> 24)) ^
      (t(768, z) ^ t(512, z >>> 8) ^ t(256, z >>> 16) ^ t(0, z >>> 24));
  }
  for (; at < end; at++) c = (c >>> 8) ^ t(0, c ^ view.getUint8(at));
  return ~c >>> 0;
}

/** Returns the checksum of `a` followed by `b`, given their checksums and the length of `b`. */
export function concatCrc32c(a: number, b: number, bytesOfB: number): number {
  let shifted = a | 0;
  for (let rest = bytesOfB, place = 0; rest > 0; rest = Math.floor(rest / shiftBase), place++) {
    shiftTables[place] ??= shiftsFor(place);
    shifted = multiply(shifted, shiftTables[place]?.[rest % shiftBase] as number);
  }
  return (shifted ^ b) >>> 0;
}

/**
 * Appending n bytes multiplies a checksum by the polynomial x^(8n). Returns that factor for each
 * digit of n at one place, in base `shiftBase`. The extra last entry is the next place's unit.
 */
function shiftsFor(place: number): Int32Array {
  const unit = shiftTables[place - 1]?.[shiftBase] ?? 1 << (31 - 8);
  const shifts = new Int32Array(shiftBase + 1);
  shifts[0] = 1 << 31;
  for (let n = 1; n <= shiftBase; n++) shifts[n] = multiply(unit, shifts[n - 1] as number);
  return shifts;
}

/** Multiplies two polynomials modulo the CRC's. The highest bit is the coefficient of x^0. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (; a !== 0; a <<= 1) {
    product ^= b & (a >> 31);
    b = (b >>> 1) ^ (polynomial & -(b & 1));
  }
  return product;
}

/** Replaces the addon where it is missing. */
function portableCrc32c(source: Uint8Array, crc: number): number {
  const view = new DataView(source.buffer, source.byteOffset, source.length);
  return updateCrc32cView(crc, view, 0, source.length);
}

/** Looks up the low byte of `index` in the table that starts at `offset`. */
function t(offset: number, index: number): number {
  return table[offset + (index & 255)] as number;
}

function byte(source: Uint8Array, at: number): number {
  return source[at] as number;
}

/**
 * Builds sixteen tables of 256 entries. Table k holds the CRC of a byte followed by k zero bytes.
 */
function makeTable(): Int32Array {
  const made = new Int32Array(16 * 256);
  for (let i = 0; i < 256; i++) {
    let c = i;
    for (let bit = 0; bit < 8; bit++) c = c & 1 ? (c >>> 1) ^ polynomial : c >>> 1;
    made[i] = c;
  }
  for (let i = 256; i < made.length; i++) {
    const previous = made[i - 256] as number;
    made[i] = (previous >>> 8) ^ (made[previous & 255] as number);
  }
  return made;
}
