// The file format of an incremental backup, which holds every change in a range of revisions, in
// order.
//
// A file consists of the magic "PTLINC1\n", a sequence of blocks, and the SHA-256 of all preceding
// bytes. A block is:
//
//     payload length (uint32 LE) | CRC-32C of kind and payload (uint32 LE) | kind (1 byte) | payload
//
// The block kinds are:
//
// 1. Header (JSON), always the first block.
// 2. Rows.
// 3. Leases (JSON) that were alive at the end of the increment.
// 4. End (JSON), always the last block.
//
// A row stores one change as etcd does. Its key is the revision, "_", the sub revision, and "t" for
// a tombstone:
//
//     key length (1 byte) | key | KeyValue length (uint32 LE) | encoded KeyValue

import { readUint32, readUint64, writeUint64 } from "../../base/bytes.ts";
import { updateCrc32c } from "../../base/encoding/crc32c.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import { KeyValue as WireKeyValue } from "../../wire/generated/kv.ts";

export const incrementMagic = Buffer.from("PTLINC1\n");
export const blockHeaderBytes = 9;
export const sha256Bytes = 32;
/**
 * Target size of a block of rows. A block can exceed it, but a single change is at most a few MiB.
 */
export const blockBytes = 256 * 1024;
export const maxBlockBytes = 64 * 1024 * 1024;

export const BlockKind = { header: 1, rows: 2, leases: 3, end: 4 } as const;

export const rowKeyBytes = 17;
const underscore = 0x5f;
const tombstoneMark = 0x74;

/** The backup that an increment continues from. */
export interface Predecessor {
  readonly kind: "full" | "increment";
  /** Base name of the predecessor's file when the increment was taken. */
  readonly file: string;
  readonly sha256: string;
  /** When the predecessor was taken. For a full backup, this is the file's modification time. */
  readonly time: string;
}

export interface IncrementHeader {
  readonly format: 1;
  /** The server's cluster ID, in hexadecimal. */
  readonly clusterId: string;
  /** The increment holds the changes after this revision. */
  readonly since: number;
  /** Absent if --since named a revision instead of a backup. */
  readonly previous?: Predecessor;
}

export interface BackupLease {
  /** The lease ID, in hexadecimal. */
  readonly id: string;
  readonly ttlSeconds: number;
}

export interface IncrementEnd {
  /** The last revision in the increment, which was the store's revision at `time`. */
  readonly revision: number;
  readonly time: string;
  readonly changes: number;
  /** The auth revision. It reveals changes to users and roles, which only full backups contain. */
  readonly authRevision: number;
  /** The Raft term in which the chain was extended. Earlier releases and --since omit it. */
  readonly term?: number | undefined;
  /** Whether a majority had the whole chain's data in that term. It is absent if that is unknown. */
  readonly isConfirmed?: boolean | undefined;
}

/** The position of a change in the store's history. */
export interface RowKey {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
}

export function encodeRowKey({ main, sub, isTombstone }: RowKey): Buffer {
  const key = Buffer.alloc(rowKeyBytes + (isTombstone ? 1 : 0), tombstoneMark);
  writeUint64(key, 0, main);
  key[8] = underscore;
  writeUint64(key, 9, sub);
  return key;
}

/** Decodes a row key. Returns undefined if the bytes are not a valid revision. */
export function decodeRowKey(bytes: Buffer, start: number, end: number): RowKey | undefined {
  const length = end - start;
  const isTombstone = length === rowKeyBytes + 1;
  if (length !== rowKeyBytes && !isTombstone) return undefined;
  if (bytes[start + 8] !== underscore) return undefined;
  if (isTombstone && bytes[end - 1] !== tombstoneMark) return undefined;
  // Each number must be below 2^53.
  if (Math.max(readUint32(bytes, start), readUint32(bytes, start + 9)) >= 2 ** 21) return undefined;
  return { main: readUint64(bytes, start), sub: readUint64(bytes, start + 9), isTombstone };
}

/** Encodes an event as etcd stores it. A deletion stores only the key. */
export function encodeEvent(event: WatchEvent, sub: number): { key: Buffer; value: Uint8Array } {
  const { kv, revision } = event;
  const isTombstone = event.type === "delete";
  const key = encodeRowKey({ main: revision, sub, isTombstone });
  const value = WireKeyValue.encode({
    key: kv.key,
    createRevision: isTombstone ? 0 : kv.createRevision,
    modRevision: isTombstone ? 0 : kv.modRevision,
    version: isTombstone ? 0 : kv.version,
    value: isTombstone ? new Uint8Array(0) : kv.value,
    lease: isTombstone ? 0n : kv.lease,
  }).finish();
  return { key, value };
}

export function encodeBlock(kind: number, payload: Uint8Array): Buffer {
  const block = Buffer.allocUnsafe(blockHeaderBytes + payload.length);
  block.writeUInt32LE(payload.length, 0);
  block[8] = kind;
  block.set(payload, blockHeaderBytes);
  block.writeUInt32LE(blockCrc(block, 8, block.length), 4);
  return block;
}

/** Computes a block's checksum. The range must cover the kind and the payload. */
export function blockCrc(bytes: Uint8Array, start: number, end: number): number {
  return updateCrc32c(0, bytes, start, end) >>> 0;
}
