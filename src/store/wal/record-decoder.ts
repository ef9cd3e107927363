// Decodes the frames and records of a WAL. The checksum does not cover a record's type, so a flipped
// bit can turn an entry into a hard state or the reverse. Only checking the fields detects that.

import { emptyBytes } from "../../base/bytes.ts";
import { FieldReader, WireType } from "../../base/encoding/varint.ts";
import { StatusError } from "../../base/status.ts";
import {
  frameHeaderBytes,
  RecordType,
  type WalEntry,
  type WalHardState,
  type WalMetadata,
  type WalSnapshot,
} from "./format.ts";

export type WalRecord =
  | ({ readonly kind: "entry" } & WalEntry)
  | ({ readonly kind: "hardState" } & WalHardState)
  | ({ readonly kind: "metadata" } & WalMetadata)
  | ({ readonly kind: "snapshot" } & WalSnapshot)
  | { readonly kind: "crc" };

export interface Frame {
  readonly type: number;
  readonly crc: number;
  readonly start: number;
  readonly dataStart: number;
  readonly dataEnd: number;
  readonly end: number;
}

/**
 * Parses the frame at `start` without verifying its checksum. Returns undefined if its lengths and
 * fields are inconsistent.
 */
export function parseFrame(source: Buffer, start: number): Frame | undefined {
  const at = start + frameHeaderBytes;
  if (source[at] !== 0x08 || source[at + 2] !== 0x10) return undefined;
  const low = source.readUInt32LE(start);
  const high = source.readUInt32LE(start + 4);
  const dataEnd = at + low;
  const end = dataEnd + (high >>> 24 >= 0x80 ? (high >>> 24) & 7 : 0);
  const type = source[at + 1] as number;
  if (low < 4 || (high & 0xff_ffff) !== 0 || dataEnd > source.length) return undefined;
  if (end % 8 !== start % 8 || type < 1 || type > 5) return undefined;
  try {
    const fields = new FieldReader(source, at + 2, dataEnd);
    fields.next();
    const frame = { type, crc: fields.uint64(), start, dataStart: dataEnd, dataEnd, end };
    if (!fields.next()) return type === RecordType.crc ? frame : undefined;
    if (fields.field !== 3 || fields.wireType !== WireType.bytes) return undefined;
    return fields.valueEnd === dataEnd ? { ...frame, dataStart: fields.valueStart } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Decodes the data of a record, or returns a description of the problem. An entry's data is a view
 * of `source`.
 */
export function decodeRecord(
  type: number,
  source: Buffer,
  start: number,
  end: number,
): WalRecord | string {
  const fields = new FieldReader(source, start, end);
  try {
    if (type === RecordType.entry) return decodeEntry(fields);
    if (type === RecordType.hardState) return decodeHardState(fields);
    if (type === RecordType.metadata) return decodeMetadata(fields);
    if (type === RecordType.snapshot) return decodeSnapshot(fields);
    return start === end ? { kind: "crc" } : "a checksum record has data";
  } catch (error) {
    if (error instanceof StatusError) return `malformed record of type ${type}: ${error.message}`;
    throw error;
  }
}

export function decodeEntry(fields: FieldReader): Extract<WalRecord, WalEntry> | string {
  let [type, term, index, seen] = [0, 0, 0, 0];
  let data: Uint8Array | undefined;
  while (fields.next()) {
    seen |= bitOf(fields);
    if (fields.field === 1) type = fields.int32();
    else if (fields.field === 2) term = fields.uint64();
    else if (fields.field === 3) index = fields.uint64();
    else if (fields.field === 4) data = fields.source.subarray(fields.valueStart, fields.valueEnd);
  }
  if ((seen & 0b1100) !== 0b1100 || seen > 0b1_1111 || term === 0 || type > 2)
    return "an entry record has missing or invalid fields";
  if (type === 1 && !data) return "a configuration change entry has no data";
  return { kind: "entry", term, index, type, data: data ?? emptyBytes };
}

function decodeHardState(fields: FieldReader): WalRecord | string {
  let [term, vote, commit, seen] = [0, 0n, 0, 0];
  while (fields.next()) {
    seen |= bitOf(fields);
    if (fields.field === 1) term = fields.uint64();
    else if (fields.field === 2) vote = fields.uint64Big();
    else if (fields.field === 3) commit = fields.uint64();
  }
  if (seen !== 0b1110) return "a hard state record has missing or unknown fields";
  return { kind: "hardState", term, vote, commit };
}

function decodeMetadata(fields: FieldReader): WalRecord | string {
  let [nodeId, clusterId] = [0n, 0n];
  while (fields.next()) {
    if (fields.field === 1) nodeId = fields.uint64Big();
    else if (fields.field === 2) clusterId = fields.uint64Big();
    else return "a metadata record has unknown fields";
  }
  return { kind: "metadata", nodeId, clusterId };
}

function decodeSnapshot(fields: FieldReader): WalRecord | string {
  let [index, term, seen] = [0, 0, 0];
  let confState: Uint8Array = emptyBytes;
  while (fields.next()) {
    seen |= bitOf(fields);
    if (fields.field === 1) index = fields.uint64();
    else if (fields.field === 2) term = fields.uint64();
    else if (fields.field === 3) confState = fields.copyBytes();
  }
  // The initial snapshot record has no ConfState, and etcd versions before 3.5 never write one.
  if (seen !== 0b1110 && seen !== 0b110) return "a snapshot record has missing or unknown fields";
  // One flipped bit in the type makes a metadata record's two ids look like an index and a term.
  if (Math.max(index, term) > Number.MAX_SAFE_INTEGER)
    return "a snapshot record has an impossible position";
  return { kind: "snapshot", index, term, confState };
}

function bitOf({ field }: FieldReader): number {
  return 1 << Math.min(field, 31);
}
