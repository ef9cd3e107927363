// The file of an incremental backup: all changes of a store after one revision up to another, whole and in order.
//
//   "PTLINC1\n", then blocks, then the SHA-256 of everything before it.
//   A block: length of the payload (uint32 LE), CRC-32C of kind and payload (uint32 LE), kind (1 byte), payload.
//   Kinds: 1 header, JSON, first; 2 rows; 3 leases, JSON, those that lived at the end; 4 end, JSON, last.
//   A row is what etcd keeps of a change: length of its key (1 byte), the key (revision, "_", sub revision, and "t"
//   when a key was deleted), length of the KeyValue (uint32 LE), the encoded KeyValue.

import { readUint64, writeUint64 } from "../../base/bytes.ts";
import { updateCrc32c } from "../../base/encoding/crc32c.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import { KeyValue as WireKeyValue } from "../../wire/generated/kv.ts";

export const MAGIC = Buffer.from("PTLINC1\n");
export const blockHeaderBytes = 9;
export const sha256Bytes = 32;
/** Rows are gathered to about this much; one change is never larger than a few MiB. */
export const blockBytes = 256 * 1024;
export const maxBlockBytes = 64 * 1024 * 1024;

export const BlockKind = { header: 1, rows: 2, leases: 3, end: 4 } as const;

const rowKeyBytes = 17;
const UNDERSCORE = 0x5f;
const TOMBSTONE_MARK = 0x74;

/** The backup that an increment goes on from. */
export interface Predecessor {
  readonly kind: "full" | "increment";
  /** Its name when the increment was made, without the folder. */
  readonly file: string;
  readonly sha256: string;
  /** When it was made; of a full backup, when its file was last changed. */
  readonly time: string;
}

export interface IncrementHeader {
  readonly format: 1;
  /** Of the server, in hexadecimal. */
  readonly clusterId: string;
  /** The last revision that is not in here. */
  readonly since: number;
  /** Absent when only a revision was given to go on from. */
  readonly previous?: Predecessor;
}

export interface BackupLease {
  /** Hexadecimal. */
  readonly id: string;
  readonly ttlSeconds: number;
}

export interface IncrementEnd {
  /** The last revision in here: the store as it was at `time`. */
  readonly revision: number;
  readonly time: string;
  readonly changes: number;
  /** Counts changes of users and roles, which are in full backups only. */
  readonly authRevision: number;
}

/** The place of a change in history. */
export interface RowKey {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
}

export function encodeRowKey({ main, sub, isTombstone }: RowKey): Buffer {
  const key = Buffer.alloc(rowKeyBytes + (isTombstone ? 1 : 0), TOMBSTONE_MARK);
  writeUint64(key, 0, main);
  key[8] = UNDERSCORE;
  writeUint64(key, 9, sub);
  return key;
}

/** Undefined for what is no revision. */
export function decodeRowKey(bytes: Buffer, start: number, end: number): RowKey | undefined {
  const length = end - start;
  const isTombstone = length === rowKeyBytes + 1;
  if (length !== rowKeyBytes && !isTombstone) return undefined;
  if (bytes[start + 8] !== UNDERSCORE) return undefined;
  if (isTombstone && bytes[end - 1] !== TOMBSTONE_MARK) return undefined;
  const main = readUint64(bytes, start);
  const sub = readUint64(bytes, start + 9);
  if (!Number.isSafeInteger(main) || !Number.isSafeInteger(sub)) return undefined;
  return { main, sub, isTombstone };
}

/** What etcd keeps of an event: of a deletion only the key. */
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

/** Over the kind and the payload. */
export function blockCrc(bytes: Uint8Array, start: number, end: number): number {
  return updateCrc32c(0, bytes, start, end) >>> 0;
}
