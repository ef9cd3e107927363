// Encodes responses back to back into large shared buffers, so that a batch of responses costs one
// allocation. A response in use is never overwritten: when a buffer is full, a new one is
// allocated, and pending sends keep the old one alive. Sizes are computed before writing, so no
// bytes are moved afterwards.

import { varintSize, varintSizeBig, writeVarint, writeVarintBig } from "../base/encoding/varint.ts";

const chunkBytes = 64 * 1024;

interface ReplyTarget {
  reply(source: Uint8Array, start: number, end: number): void;
  readonly holdsReply?: boolean;
}

/**
 * Writes one message at a time into buffer[start, end). Those bytes stay valid for as long as they
 * are referenced, unless they are sent with `sendTo`.
 */
export class ReplyWriter {
  buffer: Buffer;
  /** The offset at which the current message starts. `end` is the write position. */
  start = 0;
  end = 0;

  constructor(buffer: Buffer = Buffer.allocUnsafeSlow(chunkBytes)) {
    this.buffer = buffer;
  }

  /** Sends the current message. If the call has copied it, the next message reuses its space. */
  sendTo(call: ReplyTarget): void {
    const { buffer, start, end } = this;
    call.reply(buffer, start, end);
    // Sending can serve another request, whose message must not be overwritten.
    const isCurrent = this.buffer === buffer && this.start === start;
    if (isCurrent && call.holdsReply === false) this.end = start;
  }

  /** Starts a message of at most `sizeBytes` bytes. */
  begin(sizeBytes: number): void {
    if (sizeBytes > this.buffer.length - this.end) {
      this.buffer = Buffer.allocUnsafeSlow(Math.max(chunkBytes, sizeBytes));
      this.end = 0;
    }
    this.start = this.end;
  }

  /**
   * Hands the current message over to a new writer and returns it. This writer continues in a fresh
   * buffer.
   */
  split(): ReplyWriter {
    const other = new ReplyWriter();
    const fresh = other.buffer;
    other.buffer = this.buffer;
    other.start = this.start;
    other.end = this.end;
    this.buffer = fresh;
    this.start = this.end = 0;
    return other;
  }

  /**
   * Continues the message in a new buffer of at least `sizeBytes` bytes, and returns the part
   * written so far.
   */
  continueInNewBuffer(sizeBytes: number): Uint8Array {
    const part = this.buffer.subarray(this.start, this.end);
    this.buffer = Buffer.allocUnsafeSlow(Math.max(chunkBytes, sizeBytes));
    this.start = this.end = 0;
    return part;
  }

  byte(value: number): void {
    this.buffer[this.end++] = value;
  }

  varint(value: number): void {
    this.end = writeVarint(this.buffer, this.end, value);
  }

  varintBig(value: bigint): void {
    this.end = writeVarintBig(this.buffer, this.end, value);
  }

  raw(bytes: Uint8Array): void {
    this.buffer.set(bytes, this.end);
    this.end += bytes.length;
  }

  /** Writes a length-delimited field with a one-byte tag. */
  bytesField(tag: number, bytes: Uint8Array): void {
    this.byte(tag);
    this.varint(bytes.length);
    this.raw(bytes);
  }
}

export function bytesFieldSize(length: number): number {
  return 1 + varintSize(length) + length;
}

/** Returns the size of a varint field with a one-byte tag, which is 0 for the value 0. */
export function numberFieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

/**
 * Encodes a member's ResponseHeader. The ids are encoded once, and the revision and term for each
 * response.
 */
export class HeaderEncoder {
  readonly #ids: Buffer;

  constructor(clusterId: bigint, memberId: bigint) {
    const size = 2 + varintSizeBig(clusterId) + varintSizeBig(memberId);
    const ids = Buffer.alloc(size);
    ids[0] = 0x08;
    const at = writeVarintBig(ids, 1, clusterId);
    ids[at] = 0x10;
    writeVarintBig(ids, at + 1, memberId);
    this.#ids = ids;
  }

  /** Returns the size of the header field, including its tag and length. */
  size(revision: number, term: number): number {
    const body = this.#ids.length + numberFieldSize(revision) + numberFieldSize(term);
    return bytesFieldSize(body);
  }

  /** Writes the header as field 1 of a response. */
  write(writer: ReplyWriter, revision: number, term: number): void {
    writer.byte(0x0a);
    writer.varint(this.#ids.length + numberFieldSize(revision) + numberFieldSize(term));
    writer.raw(this.#ids);
    writeRevision(writer, revision);
    if (term !== 0) {
      writer.byte(0x20);
      writer.varint(term);
    }
  }
}

/**
 * Returns the size of the header field of a response inside a transaction, which holds only the
 * revision.
 */
export function innerHeaderSize(revision: number): number {
  return bytesFieldSize(numberFieldSize(revision));
}

export function writeInnerHeader(writer: ReplyWriter, revision: number): void {
  writer.byte(0x0a);
  writer.varint(numberFieldSize(revision));
  writeRevision(writer, revision);
}

function writeRevision(writer: ReplyWriter, revision: number): void {
  if (revision === 0) return;
  writer.byte(0x18);
  writer.varint(revision);
}

/** The fields of a RangeResponse other than its header. `kvs` holds encoded KeyValues. */
export interface RangeBody {
  readonly kvs: readonly Uint8Array[];
  readonly more: boolean;
  readonly count: number;
}

export function rangeBodySize(body: RangeBody): number {
  let size = (body.more ? 2 : 0) + numberFieldSize(body.count);
  for (const kv of body.kvs) size += bytesFieldSize(kv.length);
  return size;
}

export function writeRangeBody(writer: ReplyWriter, body: RangeBody): void {
  for (const kv of body.kvs) writer.bytesField(0x12, kv);
  if (body.more) {
    writer.byte(0x18);
    writer.byte(1);
  }
  if (body.count !== 0) {
    writer.byte(0x20);
    writer.varint(body.count);
  }
}
