// The packed format, in which the database stores a history chunk of small changes. In memory, each
// change has a header and a complete KeyValue that is ready to send. That takes about 20 bytes of
// numbers, most of which are predictable from the previous change. The packed format stores only
// the differences.
//
// A packed chunk starts with the byte 1, which cannot start a plain chunk. Each change then
// consists of:
//
// 1. A varint with one bit for each Field that differs from the previous change. All fields are 0
//    before the first change.
// 2. The difference for each such field, as a zigzag varint.
// 3. The part of the key that is not shared with the chunk's first key.
// 4. The value and the rest of the KeyValue.

import { copyRange, emptyBytes, sharedBytes } from "../../../base/bytes.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import { RangeCopier } from "../../../base/range-copier.ts";
import { KeyValueView, keyValueSize, writeKeyHead, writeNumbers } from "../../../wire/key-value.ts";
import { ChunkReader, maxChunkBytes, writeChangeHeader } from "./history-chunk.ts";
import { type Location, RowReader } from "./row-codec.ts";

/**
 * The delta-encoded fields. Those that change most often come first, because the first seven bits
 * of the mask fit in one byte.
 */
const Field = {
  /** Main revision minus that of the previous change, or minus the chunk's for the first change. */
  step: 0,
  valueBytes: 1,
  /** Main revision minus create revision. */
  age: 2,
  /** The key's version, or 0 for a tombstone. */
  version: 3,
  /**
   * Main revision minus that of the replaced version, plus 1. It is 0 if the change replaced
   * nothing.
   */
  replacedAge: 4,
  /** The replaced version's main revision minus that of its chunk. */
  replacedDepth: 5,
  sharedKeyBytes: 6,
  keyBytes: 7,
  /**
   * Number of sub-revisions skipped since the previous change, or since 0 in a new main revision.
   */
  skipped: 8,
  /** The replaced version's sub-revision minus this change's. */
  replacedSub: 9,
  replacedChunkSub: 10,
  /** Length of the bytes after the value, which hold the lease. */
  tailBytes: 11,
} as const;
const fieldCount = 12;
const packedMark = 1;
/** Zigzag encoding doubles a difference of revisions, and the result must stay below 2^53 to be exact. */
const maxPackedRevision = 2 ** 52 - 1;
/**
 * Maximum average size of the changes in a packed chunk. Larger changes save too little to justify
 * the extra copy.
 */
const maxChangeBytes = 256;

type Fields = number[] & Record<(typeof Field)[keyof typeof Field], number>;
interface Revision {
  readonly main: number;
  readonly sub: number;
}

const chunk = new ChunkReader();
const keyValue = new KeyValueView();
const reader = new RowReader(emptyBytes);
const packCopier = new RangeCopier();
const unpackCopier = new RangeCopier();
const fields = Array.from({ length: fieldCount }, () => 0) as Fields;
const before = Array.from({ length: fieldCount }, () => 0);
const packed = Buffer.allocUnsafeSlow(2 * maxChunkBytes);
const unpacked = Buffer.allocUnsafeSlow(2 * maxChunkBytes);

export function isWorthPacking(chunkBytes: number, changes: number): boolean {
  return changes > 1 && chunkBytes <= Math.min(maxChunkBytes, changes * maxChangeBytes);
}

/**
 * Returns the packed chunk in a new buffer, or `plain` itself if packing is impossible or saves
 * nothing. The KeyValues must be encoded exactly as Portal and etcd encode them.
 */
export function packChunk(plain: Buffer, chunkMain: number): Buffer {
  before.fill(0);
  packed[0] = packedMark;
  let at = 1;
  let [main, sub, firstStart, firstBytes] = [chunkMain, -1, -1, 0];
  for (chunk.reset(plain, 0, plain.length, chunkMain, 0); chunk.next(); { main, sub } = chunk) {
    if (chunk.main > maxPackedRevision || !readKeyValue(plain)) return plain;
    const { keyStart, keyEnd } = keyValue;
    const maxShared = Math.min(firstBytes, keyEnd - keyStart);
    const shared = sharedBytes(plain, firstStart, plain, keyStart, maxShared);
    if (firstStart < 0) [firstStart, firstBytes] = [keyStart, keyEnd - keyStart];
    fields[Field.sharedKeyBytes] = shared;
    readHead(main, sub);
    at = copyRange(plain, keyStart + shared, keyEnd, packed, writeDifferences(at));
    const restStart = chunk.keyValueEnd - fields[Field.tailBytes] - fields[Field.valueBytes];
    at = packCopier.copy(plain, restStart, chunk.keyValueEnd, packed, at);
    if (at >= plain.length) return plain;
  }
  return Buffer.from(packed.subarray(0, at));
}

/** Returns whether the stored chunk that starts at bytes[start] is packed. */
export function isPacked(bytes: Buffer, start: number): boolean {
  return bytes[start] === packedMark;
}

/**
 * Returns a chunk in the plain format that ChunkReader reads. The result is `stored` itself or the
 * front of `target`, which must have `maxChunkBytes` bytes. If `only` is given, in ascending order,
 * changes with other revisions may be omitted.
 */
export function unpackChunk(
  stored: Buffer,
  chunkMain: number,
  target: Buffer,
  only?: readonly Revision[],
): Buffer {
  if (!isPacked(stored, 0)) return stored;
  return target.subarray(0, unpackRange(stored, 0, stored.length, chunkMain, target, only));
}

/** Like `unpackChunk`, for the packed chunk at source[start, end). Returns the unpacked length. */
export function unpackRange(
  source: Buffer,
  start: number,
  end: number,
  chunkMain: number,
  target: Buffer,
  only?: readonly Revision[],
): number {
  for (let i = 0; i < fieldCount; i++) fields[i] = 0;
  reader.source = source;
  reader.at = start + 1;
  let at = 0;
  for (let main = chunkMain, sub = -1, firstStart = -1, found = 0; reader.at < end; ) {
    readDifferences();
    main += fields[Field.step];
    sub = (fields[Field.step] === 0 ? sub + 1 : 0) + fields[Field.skipped];
    if (firstStart < 0) firstStart = reader.at;
    const wanted = only?.[found];
    if (!wanted || (wanted.main === main && wanted.sub === sub)) {
      at = writeChange(target, at, chunkMain, main, sub, firstStart);
      if (++found === only?.length) break;
    }
    const ownKeyBytes = fields[Field.keyBytes] - fields[Field.sharedKeyBytes];
    reader.at += ownKeyBytes + fields[Field.valueBytes] + fields[Field.tailBytes];
  }
  return at;
}

/**
 * Returns whether `unpackChunk` can safely read a chunk that Portal may not have written. The
 * result of unpacking still needs the checks of a plain chunk.
 */
export function isUnpackable(stored: Buffer): boolean {
  if (stored[0] !== packedMark) return true;
  if (stored.length > maxChunkBytes) return false;
  fields.fill(0);
  reader.source = stored;
  reader.at = 1;
  let [firstKeyBytes, unpackedBytes] = [0, 0];
  while (reader.at < stored.length) {
    readDifferences();
    for (let i = 0; i < fieldCount; i++) {
      const value = fields[i] as number;
      if (!Number.isSafeInteger(value) || (value < 0 && i !== Field.replacedSub)) return false;
    }
    const [keyBytes, shared] = [fields[Field.keyBytes], fields[Field.sharedKeyBytes]];
    const bytes = keyBytes + fields[Field.valueBytes] + fields[Field.tailBytes];
    unpackedBytes += bytes;
    if (shared > Math.min(firstKeyBytes, keyBytes) || unpackedBytes > maxChunkBytes) return false;
    firstKeyBytes ||= keyBytes;
    reader.at += bytes - shared;
  }
  return reader.at === stored.length;
}

/**
 * Like `packChunk`, but for imported KeyValues. Hashes cover their exact bytes, so a chunk that
 * does not survive a round trip stays plain.
 */
export function packImportedChunk(plain: Buffer, chunkMain: number): Buffer {
  const stored = packChunk(plain, chunkMain);
  return unpackChunk(stored, chunkMain, unpacked).equals(plain) ? stored : plain;
}

/**
 * Fills `fields` from the current change's KeyValue. Returns false if the packed format cannot
 * represent it.
 */
function readKeyValue(plain: Buffer): boolean {
  const { main, isTombstone, keyValueStart, keyValueEnd } = chunk;
  const { createRevision, version } = keyValue.read(plain, keyValueStart, keyValueEnd);
  const keyBytes = keyValue.keyEnd - keyValue.keyStart;
  const valueBytes = keyValue.valueEnd - keyValue.valueStart;
  const modRevision = isTombstone ? 0 : main;
  const size = keyValueSize(keyBytes, createRevision, modRevision, version, valueBytes, 0n);
  fields[Field.keyBytes] = keyBytes;
  fields[Field.valueBytes] = valueBytes;
  fields[Field.tailBytes] = keyValueEnd - keyValueStart - size;
  fields[Field.version] = version;
  fields[Field.age] = modRevision - createRevision;
  return isTombstone === (version === 0) && fields[Field.tailBytes] >= 0;
}

function readHead(mainBefore: number, subBefore: number): void {
  const { main, sub, replaces, replacedMain } = chunk;
  fields[Field.step] = main - mainBefore;
  fields[Field.skipped] = main === mainBefore ? sub - subBefore - 1 : sub;
  fields[Field.replacedAge] = replaces ? main - replacedMain + 1 : 0;
  fields[Field.replacedDepth] = replaces ? replacedMain - chunk.replacedChunkMain : 0;
  fields[Field.replacedSub] = replaces ? chunk.replacedSub - sub : 0;
  fields[Field.replacedChunkSub] = replaces ? chunk.replacedChunkSub : 0;
}

function writeDifferences(at: number): number {
  let mask = 0;
  for (let i = 0; i < fieldCount; i++) if (fields[i] !== before[i]) mask |= 1 << i;
  at = writeVarint(packed, at, mask);
  for (; mask !== 0; mask &= mask - 1) {
    const i = lowestBit(mask);
    const difference = (fields[i] as number) - (before[i] as number);
    at = writeVarint(packed, at, difference < 0 ? -2 * difference - 1 : 2 * difference);
    before[i] = fields[i] as number;
  }
  return at;
}

function readDifferences(): void {
  for (let mask = reader.number(); mask !== 0; mask &= mask - 1) {
    const i = lowestBit(mask);
    const zigzag = reader.number();
    fields[i] = (fields[i] as number) + (zigzag & 1 ? -(zigzag + 1) / 2 : zigzag / 2);
  }
}

function lowestBit(mask: number): number {
  return 31 - Math.clz32(mask & -mask);
}

/**
 * Writes the change that `fields` describes in the plain format. `reader` must be positioned at its
 * key.
 */
function writeChange(
  target: Buffer,
  at: number,
  chunkMain: number,
  main: number,
  sub: number,
  firstKeyStart: number,
): number {
  const version = fields[Field.version];
  const modRevision = version === 0 ? 0 : main;
  const create = modRevision - fields[Field.age];
  const keyBytes = fields[Field.keyBytes];
  const shared = fields[Field.sharedKeyBytes];
  const valueBytes = fields[Field.valueBytes];
  const tailBytes = fields[Field.tailBytes];
  const size = keyValueSize(keyBytes, create, modRevision, version, valueBytes, 0n) + tailBytes;
  at = writeChangeHeader(
    target,
    at,
    chunkMain,
    main,
    sub,
    version === 0,
    replaced(main, sub),
    size,
  );
  const { source, at: keyStart } = reader;
  const keyEnd = keyStart + keyBytes - shared;
  at = writeKeyHead(target, at, keyBytes);
  at = copyRange(source, firstKeyStart, firstKeyStart + shared, target, at);
  at = copyRange(source, keyStart, keyEnd, target, at);
  at = writeNumbers(target, at, create, modRevision, version, valueBytes);
  return unpackCopier.copy(source, keyEnd, keyEnd + valueBytes + tailBytes, target, at);
}

function replaced(byMain: number, bySub: number): Location | undefined {
  if (fields[Field.replacedAge] === 0) return undefined;
  const main = byMain + 1 - fields[Field.replacedAge];
  return {
    main,
    sub: bySub + fields[Field.replacedSub],
    chunkMain: main - fields[Field.replacedDepth],
    chunkSub: fields[Field.replacedChunkSub],
  };
}
