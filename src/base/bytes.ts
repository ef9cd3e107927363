// Helpers for byte arrays: comparison, copying, big-endian integers, and the latin1 strings that
// serve as Map keys. A function retains its input only if its comment says so.

import { assert } from "./assert.ts";

declare global {
  // Every Node Buffer has these methods, but Node's type declarations omit them. `toString` and
  // `write` call them internally.
  interface Buffer {
    latin1Slice(start: number, end: number): string;
    utf8Slice(start: number, end: number): string;
    latin1Write(text: string, offset: number, length: number): number;
  }
}

const two32 = 0x1_0000_0000;

export const emptyBytes: Buffer = Buffer.alloc(0);

/**
 * Compares lexicographically by byte, and returns a negative number, 0 or a positive number. A
 * prefix sorts first.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

/** Compares a[aStart, aEnd) with b[bStart, bEnd) like `compareBytes`, without allocating views. */
export function compareRanges(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  const shared = Math.min(aEnd - aStart, bEnd - bStart);
  for (let i = 0; i < shared; i++) {
    const difference = (a[aStart + i] as number) - (b[bStart + i] as number);
    if (difference !== 0) return difference;
  }
  return aEnd - aStart - (bEnd - bStart);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

/** Returns a Buffer that shares memory with `bytes`. */
export function asBuffer(bytes: Uint8Array): Buffer {
  if (bytes instanceof Buffer) return bytes;
  return Buffer.from(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns source[start, end) as a string with one character per byte, for use as a Map key. */
export function latin1Key(source: Buffer, start: number, end: number): string {
  return source.latin1Slice(start, end);
}

/** Converts a string from `latin1Key` back to bytes. */
export function latin1Bytes(key: string): Buffer {
  return Buffer.from(key, "latin1");
}

/**
 * Writes a big-endian uint64 at `at` and returns the offset after it. `value` must be a
 * non-negative safe integer.
 */
export function writeUint64(target: Uint8Array, at: number, value: number): number {
  assert(value >= 0 && Number.isSafeInteger(value), "uint64 out of the safe range");
  const high = Math.floor(value / two32);
  const low = value >>> 0;
  writeUint32(target, at, high);
  return writeUint32(target, at + 4, low);
}

/** Like `writeUint64`, but returns a new buffer. */
export function encodeUint64(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  writeUint64(bytes, 0, value);
  return bytes;
}

/** Reads a big-endian uint64. Asserts that it is at most 2^53 - 1. */
export function readUint64(source: Uint8Array, at: number): number {
  const high = readUint32(source, at);
  const low = readUint32(source, at + 4);
  // V8 would box the result of the multiplication even when it is small, and then box every field
  // that it is stored in.
  if (high === 0) return low;
  const value = high * two32 + low;
  assert(Number.isSafeInteger(value), "uint64 out of the safe range");
  return value;
}

/**
 * Like `writeUint64`, but for the full 64 bits. Negative values are written in two's complement.
 */
export function writeUint64Big(target: Uint8Array, at: number, value: bigint): number {
  const bits = BigInt.asUintN(64, value);
  writeUint32(target, at, Number(bits >> 32n));
  return writeUint32(target, at + 4, Number(bits & 0xffff_ffffn));
}

/** Writes the low 32 bits of `value` in big-endian order and returns the offset after them. */
export function writeUint32(target: Uint8Array, at: number, value: number): number {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
  return at + 4;
}

export function readUint32(source: Uint8Array, at: number): number {
  return (
    (((source[at] as number) << 24) |
      ((source[at + 1] as number) << 16) |
      ((source[at + 2] as number) << 8) |
      (source[at + 3] as number)) >>>
    0
  );
}

/**
 * Returns the smallest key that is greater than all keys with this prefix. Returns undefined if the
 * prefix is empty or all 0xff, in which case the range has no upper bound.
 */
export function prefixEnd(prefix: Uint8Array): Buffer | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return undefined;
  const end = Buffer.from(prefix.subarray(0, length));
  end[length - 1] = (end[length - 1] as number) + 1;
  return end;
}

/** Returns `bytes` as a string with one character per byte, for use as a Map key. */
export function latin1(bytes: Uint8Array): string {
  // V8 keeps arrays of up to 64 bytes on its heap, and would move one out in order to wrap it.
  if (bytes.length <= 64 && !Buffer.isBuffer(bytes))
    return String.fromCharCode.apply(null, bytes as unknown as number[]);
  return asBuffer(bytes).toString("latin1");
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Copies source[start, end) to `target` at `at` and returns the offset after the copy. */
export function copyRange(
  source: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
  at: number,
): number {
  const length = end - start;
  if (length < 32) {
    for (let i = start; i < end; i++) target[at++] = source[i] as number;
    return at;
  }
  if (length === source.length) target.set(source, at);
  // A plain Uint8Array view takes half the time of `subarray` or `Buffer.copy`, which both create a
  // Buffer.
  else target.set(new Uint8Array(source.buffer, source.byteOffset + start, length), at);
  return at + length;
}

/**
 * Copies source[start, end) into memory of its own. Its holder can transfer, clone or keep that memory
 * without affecting or revealing other bytes, which is not true of a pool.
 */
export function unsharedCopy(source: Uint8Array, start = 0, end = source.length): Buffer {
  const copy = Buffer.allocUnsafeSlow(end - start);
  copyRange(source, start, end, copy, 0);
  return copy;
}

/**
 * Returns the length of the common prefix of `a` from `aStart` and `b` from `bStart`, up to
 * `maxLength`.
 */
export function sharedBytes(
  a: Uint8Array,
  aStart: number,
  b: Uint8Array,
  bStart: number,
  maxLength: number,
): number {
  let shared = 0;
  while (shared < maxLength && a[aStart + shared] === b[bStart + shared]) shared++;
  return shared;
}

/** Writes one byte per character and returns the offset after the text. */
export function writeLatin1(target: Buffer, at: number, text: string): number {
  // A loop is faster than the native call for short strings.
  if (text.length > 24) return at + target.latin1Write(text, at, text.length);
  for (let i = 0; i < text.length; i++) target[at++] = text.charCodeAt(i);
  return at;
}
