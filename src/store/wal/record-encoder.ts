// Encodes framed and checksummed records into one reusable buffer. The checksum is computed in
// place after the data is copied, so an entry costs one copy and no allocation.
//
// Invariant: `crc` is the rolling checksum after the last record in the buffer.

import { viewOf } from "../../base/bytes.ts";
import { updateCrc32cView } from "../../base/encoding/crc32c.ts";
import {
  varintSize,
  varintSizeBig,
  writeVarint,
  writeVarintBig,
} from "../../base/encoding/varint.ts";
import {
  frameHeaderBytes,
  isCutShort,
  RecordType,
  type WalHardState,
  type WalMetadata,
  type WalSnapshot,
  writeFrameHeader,
} from "./format.ts";

const initialBytes = 64 * 1024;
/** A buffer that has grown beyond this size is released at the next reset. */
const maxKeptBytes = 16 * 1024 * 1024;
/**
 * An upper bound on a record's size excluding its data: frame header, type, CRC, data length and
 * padding.
 */
const recordOverheadBytes = frameHeaderBytes + 2 + 6 + 11 + 8;
/**
 * The space reserved for the CRC field: a tag and a 5-byte varint. One checksum in 16 is shorter,
 * and the data is then moved.
 */
const crcFieldBytes = 6;

export class RecordEncoder {
  #buffer: Buffer;
  #view: DataView;
  #length = 0;
  #crc = 0;
  // The offsets of the frame, the CRC field and the data of the record that is being encoded.
  #frameAt = 0;
  #crcAt = 0;
  #dataAt = 0;
  /** Almost every write repeats the vote, and encoding a bigint is slow. */
  #vote = encodedId(0n);

  constructor() {
    this.#buffer = Buffer.alloc(initialBytes);
    this.#view = viewOf(this.#buffer);
  }

  /** The encoded records are in buffer[0, length). The buffer is replaced when it grows. */
  get buffer(): Buffer {
    return this.#buffer;
  }

  get length(): number {
    return this.#length;
  }

  get crc(): number {
    return this.#crc;
  }

  /** Discards the records and continues from the checksum `crc`. */
  reset(crc: number): void {
    this.#length = 0;
    this.#crc = crc;
    if (this.#buffer.length > maxKeptBytes) this.#replaceBuffer(initialBytes);
  }

  /** Encodes an entry whose data is source[start, end). */
  entry(
    term: number,
    index: number,
    type: number,
    source: Uint8Array,
    start: number,
    end: number,
  ): void {
    const length = end - start;
    // Like etcd 3.7, omit the type of a normal entry and omit empty data.
    let size = 2 + varintSize(term) + varintSize(index);
    if (type !== 0) size += 1 + varintSize(type);
    if (length > 0) size += 1 + varintSize(length) + length;
    let at = this.#begin(RecordType.entry, size);
    const buffer = this.#buffer;
    if (type !== 0) {
      buffer[at++] = 0x08;
      at = writeVarint(buffer, at, type);
    }
    buffer[at++] = 0x10;
    at = writeVarint(buffer, at, term);
    buffer[at++] = 0x18;
    at = writeVarint(buffer, at, index);
    if (length > 0) {
      buffer[at++] = 0x22;
      at = writeVarint(buffer, at, length);
      at = copyBytes(source, start, end, buffer, at);
    }
    this.#finish(at);
  }

  hardState(state: WalHardState): void {
    if (state.vote !== this.#vote.id) this.#vote = encodedId(state.vote);
    const vote = this.#vote.bytes;
    const size = 3 + varintSize(state.term) + vote.length + varintSize(state.commit);
    let at = this.#begin(RecordType.hardState, size);
    const buffer = this.#buffer;
    buffer[at++] = 0x08;
    at = writeVarint(buffer, at, state.term);
    buffer[at++] = 0x10;
    at = copyBytes(vote, 0, vote.length, buffer, at);
    buffer[at++] = 0x18;
    at = writeVarint(buffer, at, state.commit);
    this.#finish(at);
  }

  metadata(metadata: WalMetadata): void {
    const size = 2 + varintSizeBig(metadata.nodeId) + varintSizeBig(metadata.clusterId);
    let at = this.#begin(RecordType.metadata, size);
    const buffer = this.#buffer;
    buffer[at++] = 0x08;
    at = writeVarintBig(buffer, at, metadata.nodeId);
    buffer[at++] = 0x10;
    at = writeVarintBig(buffer, at, metadata.clusterId);
    this.#finish(at);
  }

  /**
   * Ends a batch that will be written at `position`. If the log would look cut short, this repeats
   * the metadata record, which every reader accepts anywhere.
   */
  seal(position: number, metadata: WalMetadata): void {
    const looksCut = () => isCutShort(position + this.#length, this.#buffer, this.#length);
    // The first extra record can itself end on a sector boundary.
    for (let added = 0; added < 2 && this.#length > 0 && looksCut(); added++)
      this.metadata(metadata);
  }

  snapshot(snapshot: WalSnapshot): void {
    const confBytes = snapshot.confState.length;
    let size = 2 + varintSize(snapshot.index) + varintSize(snapshot.term);
    // etcd requires a ConfState, even an empty one, in every snapshot record except the initial
    // one.
    const hasConf = confBytes > 0 || snapshot.index > 0;
    if (hasConf) size += 1 + varintSize(confBytes) + confBytes;
    let at = this.#begin(RecordType.snapshot, size);
    const buffer = this.#buffer;
    buffer[at++] = 0x08;
    at = writeVarint(buffer, at, snapshot.index);
    buffer[at++] = 0x10;
    at = writeVarint(buffer, at, snapshot.term);
    if (hasConf) {
      buffer[at++] = 0x1a;
      at = writeVarint(buffer, at, confBytes);
      at = copyBytes(snapshot.confState, 0, confBytes, buffer, at);
    }
    this.#finish(at);
  }

  /** Encodes the first record of a segment, which holds the rolling checksum and no data. */
  openingCrc(): void {
    this.#reserve(recordOverheadBytes);
    const buffer = this.#buffer;
    const frameAt = this.#length;
    let at = frameAt + frameHeaderBytes;
    buffer[at++] = 0x08;
    buffer[at++] = RecordType.crc;
    buffer[at++] = 0x10;
    at = writeVarint(buffer, at, this.#crc);
    this.#length = closeFrame(this.#view, buffer, frameAt, at);
  }

  /**
   * Starts a record with `dataBytes` of data, which must be at least 1. Returns the offset at which
   * to write the data.
   */
  #begin(type: number, dataBytes: number): number {
    this.#reserve(recordOverheadBytes + dataBytes);
    const buffer = this.#buffer;
    this.#frameAt = this.#length;
    let at = this.#frameAt + frameHeaderBytes;
    buffer[at++] = 0x08;
    buffer[at++] = type;
    this.#crcAt = at;
    at += crcFieldBytes;
    buffer[at++] = 0x1a;
    at = writeVarint(buffer, at, dataBytes);
    this.#dataAt = at;
    return at;
  }

  #finish(dataEnd: number): void {
    const buffer = this.#buffer;
    const crc = updateCrc32cView(this.#crc, this.#view, this.#dataAt, dataEnd);
    this.#crc = crc;
    const crcAt = this.#crcAt;
    buffer[crcAt] = 0x10;
    const crcEnd = writeVarint(buffer, crcAt + 1, crc);
    let end = dataEnd;
    const spare = crcAt + crcFieldBytes - crcEnd;
    if (spare > 0) {
      buffer.copyWithin(crcEnd, crcAt + crcFieldBytes, dataEnd);
      end -= spare;
    }
    this.#length = closeFrame(this.#view, buffer, this.#frameAt, end);
  }

  #reserve(bytes: number): void {
    const needed = this.#length + bytes;
    if (needed <= this.#buffer.length) return;
    let size = this.#buffer.length;
    while (size < needed) size *= 2;
    const old = this.#buffer;
    this.#replaceBuffer(size);
    old.copy(this.#buffer, 0, 0, this.#length);
  }

  #replaceBuffer(size: number): void {
    this.#buffer = Buffer.allocUnsafeSlow(size);
    this.#view = viewOf(this.#buffer);
  }
}

function encodedId(id: bigint): { readonly id: bigint; readonly bytes: Buffer } {
  const bytes = Buffer.alloc(varintSizeBig(id));
  writeVarintBig(bytes, 0, id);
  return { id, bytes };
}

/**
 * Writes the frame header and padding of the record that ends at `recordEnd`. Returns the offset of
 * the next frame.
 */
function closeFrame(view: DataView, buffer: Buffer, frameAt: number, recordEnd: number): number {
  const padding = writeFrameHeader(view, frameAt, recordEnd - frameAt - frameHeaderBytes);
  for (let i = 0; i < padding; i++) buffer[recordEnd + i] = 0;
  return recordEnd + padding;
}

/**
 * Copies bytes and returns the offset after them. Short ranges use a loop, which is cheaper than a
 * native call.
 */
function copyBytes(
  source: Uint8Array,
  start: number,
  end: number,
  target: Buffer,
  at: number,
): number {
  if (end - start > 48) {
    if (source instanceof Buffer) source.copy(target, at, start, end);
    else
      target.set(start === 0 && end === source.length ? source : source.subarray(start, end), at);
    return at + end - start;
  }
  for (let i = start; i < end; i++) target[at++] = source[i] as number;
  return at;
}
