// Locates the key, value and id of a request without copying its payload. The id is field 15, which
// protobuf libraries write last. The bytes before it are then exactly the request that the Raft log
// and the gRPC services expect.

import { FieldReader, WireType, writeVarintBig } from "../../base/encoding/varint.ts";
import { Status, StatusError } from "../../base/status.ts";

const idField = 15;
const idTag = idField * 8 + WireType.varint;
const keyTag = 0x0a;
const valueTag = 0x12;
const noBytes = Buffer.alloc(0);

/** A reusable view of a request. Its fields are valid until the next `read`. */
export class RequestView {
  source: Buffer = noBytes;
  /** The request without its id is source[start, end). */
  start = 0;
  end = 0;
  /** The encoded id field is source[end, idEnd). The range is empty if the request has no id. */
  idEnd = 0;
  /**
   * The ranges of the key (field 1) and the value (field 2). A missing field has an empty range.
   */
  keyStart = 0;
  keyEnd = 0;
  valueStart = 0;
  valueEnd = 0;
  /** True if the request has no fields other than the key, the value and the id. */
  isPlain = true;
  #at = 0;
  readonly #reader = new FieldReader(noBytes);

  /** Parses source[start, end). Throws a `StatusError` if it is not a valid protobuf message. */
  read(source: Buffer, start: number, end: number): this {
    this.source = source;
    this.start = start;
    this.end = this.idEnd = end;
    this.keyStart = this.keyEnd = this.valueStart = this.valueEnd = start;
    this.isPlain = true;
    if (!this.#readPlain(source, start, end)) this.#readAny(source, start, end);
    return this;
  }

  /**
   * The fast path for the usual layout: a key, an optional value and an optional id, in that order.
   * Returns false for any other layout.
   */
  #readPlain(source: Buffer, start: number, end: number): boolean {
    this.#at = start;
    if (start < end && source[start] === keyTag) {
      const length = this.#length(source, end);
      if (length < 0) return false;
      this.keyStart = this.#at;
      this.#at += length;
      this.keyEnd = this.#at;
    }
    if (this.#at < end && source[this.#at] === valueTag) {
      const length = this.#length(source, end);
      if (length < 0) return false;
      this.valueStart = this.#at;
      this.#at += length;
      this.valueEnd = this.#at;
    }
    const at = this.#at;
    if (at === end) return true;
    // The id must be a nonzero varint of up to ten bytes that ends the message.
    if (source[at] !== idTag || end - at < 2 || end - at > 11 || source[at + 1] === 0) return false;
    for (let i = at + 1; i < end - 1; i++) if ((source[i] as number) < 0x80) return false;
    const last = source[end - 1] as number;
    if (last >= 0x80 || last === 0) return false;
    this.end = at;
    return true;
  }

  /**
   * Reads the length after the tag at `#at`, and advances `#at` past it. Returns -1 if the length
   * has more than four bytes or exceeds the message.
   */
  #length(source: Buffer, end: number): number {
    let at = this.#at + 1;
    let length = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      if (at >= end) return -1;
      const byte = source[at++] as number;
      length |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        this.#at = at;
        return length <= end - at ? length : -1;
      }
    }
    return -1;
  }

  #readAny(source: Buffer, start: number, end: number): void {
    const reader = this.#reader.reset(source, start, end);
    this.isPlain = false;
    this.keyStart = this.keyEnd = this.valueStart = this.valueEnd = start;
    let id = 0n;
    /** The segments of the message between id fields. */
    const parts: Buffer[] = [];
    let partStart = start;
    for (let before = start; reader.next(); before = reader.position) {
      if (reader.field === idField) {
        if (reader.wireType !== WireType.varint) throw wrongId();
        id = reader.uint64Big();
        parts.push(source.subarray(partStart, before));
        partStart = reader.position;
      } else if (reader.wireType === WireType.bytes) this.#recordField(reader);
    }
    if (parts.length === 0) return;
    parts.push(source.subarray(partStart, end));
    this.#putIdLast(parts, id);
  }

  #recordField({ field, valueStart, valueEnd }: FieldReader): void {
    if (field === 1) {
      this.keyStart = valueStart;
      this.keyEnd = valueEnd;
    } else if (field === 2) {
      this.valueStart = valueStart;
      this.valueEnd = valueEnd;
    }
  }

  /** Rebuilds the message with the id last, which is the layout that all other code assumes. */
  #putIdLast(parts: readonly Buffer[], id: bigint): void {
    const encoded = Buffer.alloc(11);
    encoded[0] = idTag;
    const idBytes = id === 0n ? 0 : writeVarintBig(encoded, 1, id);
    const source = Buffer.concat([...parts, encoded.subarray(0, idBytes)]);
    const end = source.length - idBytes;
    const reader = this.#reader.reset(source, 0, end);
    this.source = source;
    this.start = this.keyStart = this.keyEnd = this.valueStart = this.valueEnd = 0;
    this.end = end;
    this.idEnd = source.length;
    while (reader.next()) if (reader.wireType === WireType.bytes) this.#recordField(reader);
  }
}

function wrongId(): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, "malformed protobuf: field 15 is not a number");
}
