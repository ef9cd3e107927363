// Encodes and reads mvccpb.KeyValue. A KeyValue is encoded once when its key is put, and afterwards
// is only copied or read in place. The encoding must match etcd's byte for byte (fields in order,
// zeros omitted), because HashKV covers it.

import { writeLatin1 } from "../base/bytes.ts";
import {
  FieldReader,
  varintSize,
  varintSizeBig,
  writeVarint,
  writeVarintBig,
} from "../base/encoding/varint.ts";

const keyTag = 0x0a;
const createTag = 0x10;
const modTag = 0x18;
const versionTag = 0x20;
const valueTag = 0x2a;
const leaseTag = 0x30;

/** The numeric fields of a KeyValue. The revisions are main revisions. */
export interface KeyValueNumbers {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** Returns the encoded size of a KeyValue. Empty fields take no space. */
export function keyValueSize(
  keyBytes: number,
  createRevision: number,
  modRevision: number,
  version: number,
  valueBytes: number,
  lease: bigint,
): number {
  let size = 0;
  if (keyBytes > 0) size += 1 + varintSize(keyBytes) + keyBytes;
  if (createRevision !== 0) size += 1 + varintSize(createRevision);
  if (modRevision !== 0) size += 1 + varintSize(modRevision);
  if (version !== 0) size += 1 + varintSize(version);
  if (valueBytes > 0) size += 1 + varintSize(valueBytes) + valueBytes;
  if (lease !== 0n) size += 1 + varintSizeBig(lease);
  return size;
}

/**
 * Writes the fields up to the value's length. The caller then copies the value and calls
 * `writeKeyValueEnd`.
 */
export function writeKeyValueStart(
  target: Buffer,
  at: number,
  key: string,
  createRevision: number,
  modRevision: number,
  version: number,
  valueBytes: number,
): number {
  at = writeLatin1(target, writeKeyHead(target, at, key.length), key);
  return writeNumbers(target, at, createRevision, modRevision, version, valueBytes);
}

/** Writes the tag and length that precede the key, and returns the next offset. */
export function writeKeyHead(target: Buffer, at: number, keyBytes: number): number {
  if (keyBytes === 0) return at;
  target[at] = keyTag;
  return writeVarint(target, at + 1, keyBytes);
}

/** Writes the fields between the key and the value's bytes, and returns the next offset. */
export function writeNumbers(
  target: Buffer,
  at: number,
  createRevision: number,
  modRevision: number,
  version: number,
  valueBytes: number,
): number {
  if (createRevision !== 0) {
    target[at++] = createTag;
    at = writeVarint(target, at, createRevision);
  }
  if (modRevision !== 0) {
    target[at++] = modTag;
    at = writeVarint(target, at, modRevision);
  }
  if (version !== 0) {
    target[at++] = versionTag;
    at = writeVarint(target, at, version);
  }
  if (valueBytes > 0) {
    target[at++] = valueTag;
    at = writeVarint(target, at, valueBytes);
  }
  return at;
}

export function writeKeyValueEnd(target: Buffer, at: number, lease: bigint): number {
  if (lease === 0n) return at;
  target[at++] = leaseTag;
  return writeVarintBig(target, at, lease);
}

/** Encodes a KeyValue without its value into a new buffer. `key` is a latin1 string. */
export function encodeKeyValueHead(key: string, numbers: KeyValueNumbers): Buffer {
  const { createRevision, modRevision, version, lease } = numbers;
  const size = keyValueSize(key.length, createRevision, modRevision, version, 0, lease);
  const bytes = Buffer.allocUnsafe(size);
  const at = writeKeyValueStart(bytes, 0, key, createRevision, modRevision, version, 0);
  writeKeyValueEnd(bytes, at, lease);
  return bytes;
}

/** A reusable view of an encoded KeyValue. Its offsets refer to the buffer passed to `read`. */
export class KeyValueView implements KeyValueNumbers {
  readonly #reader = new FieldReader(Buffer.alloc(0));
  keyStart = 0;
  keyEnd = 0;
  createRevision = 0;
  modRevision = 0;
  version = 0;
  valueStart = 0;
  valueEnd = 0;
  lease = 0n;

  read(source: Uint8Array, start = 0, end = source.length): this {
    this.keyStart = this.keyEnd = this.valueStart = this.valueEnd = start;
    this.createRevision = this.modRevision = this.version = 0;
    this.lease = 0n;
    const reader = this.#reader.reset(source, start, end);
    while (reader.next()) {
      switch (reader.field) {
        case 1:
          this.keyStart = reader.valueStart;
          this.keyEnd = reader.valueEnd;
          break;
        case 2:
          this.createRevision = reader.int64();
          break;
        case 3:
          this.modRevision = reader.int64();
          break;
        case 4:
          this.version = reader.int64();
          break;
        case 5:
          this.valueStart = reader.valueStart;
          this.valueEnd = reader.valueEnd;
          break;
        case 6:
          this.lease = reader.int64Big();
          break;
      }
    }
    return this;
  }
}
