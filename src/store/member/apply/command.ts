// The form of a command in the log: an InternalRaftRequest that holds a header (a request id, and who asks) and
// the client's request, whose bytes are copied in as they came, never decoded and encoded again.

import { copyRange } from "../../../base/bytes.ts";
import type { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import { FieldReader, varintSize, WireType, writeVarint } from "../../../base/encoding/varint.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { RequestIdReader, requestIdSize, writeRequestId } from "../loop/request-id.ts";

const headerField = 100;
const headerTag = headerField * 8 + WireType.bytes;
const headerIdTag = 0x08;
const headerSize = 1 + requestIdSize;
/** A request of etcd's API v2: etcd 3.4 logs one bare, and then this field is a word and those behind it its own. */
export const v2RequestField = 2;
const nobodysHeader = new Uint8Array(0);

/**
 * Encodes a command around message[start, end). `field` is the request's number in InternalRaftRequest; the
 * request's id is given by its two parts. `asker`: the header's fields that say who asks.
 */
export function encodeCommand(
  field: number,
  idPrefix: number,
  idCounter: number,
  message: Uint8Array,
  start: number,
  end: number,
  memory: SlabAllocator,
  asker: Uint8Array = nobodysHeader,
): Buffer {
  const length = end - start;
  const tag = field * 8 + WireType.bytes;
  const header = headerSize + asker.length;
  // header: tag (2 bytes), length, then ID = 1
  const size = 2 + varintSize(header) + header + varintSize(tag) + varintSize(length) + length;
  const data = memory.allocate(size);
  let at = writeVarint(data, 0, headerTag);
  at = writeVarint(data, at, header);
  data[at++] = headerIdTag;
  at = writeRequestId(data, at, idPrefix, idCounter);
  for (let i = 0; i < asker.length; i++) data[at++] = asker[i] as number;
  at = writeVarint(data, at, tag);
  at = writeVarint(data, at, length);
  copyRange(message, start, end, data, at);
  return data;
}

/** Where a logged command's request lies: field number and source[start, end), and its id. Reused between calls. */
export class CommandView {
  field = 0;
  start = 0;
  end = 0;
  /** Of the request's id; 0 and 0 when it has none. */
  idPrefix = 0;
  idCounter = 0;
  /** The rest of the header is source[askerStart, askerEnd): who asks; empty when nobody does. */
  askerStart = 0;
  askerEnd = 0;
  readonly #reader = new FieldReader(new Uint8Array(0));
  readonly #id = new RequestIdReader();

  /** Finds the request in an entry's data; throws a StatusError when there is none. */
  read(data: Uint8Array): this {
    const reader = this.#reader.reset(data, 0, data.length);
    this.field = 0;
    this.idPrefix = 0;
    this.idCounter = 0;
    this.askerStart = this.askerEnd = 0;
    while (reader.next()) {
      if (reader.wireType !== WireType.bytes) continue;
      if (reader.field === headerField) {
        this.#readHeader(data, reader.valueStart, reader.valueEnd);
        continue;
      }
      this.field = reader.field;
      this.start = reader.valueStart;
      this.end = reader.valueEnd;
      if (this.field === v2RequestField) return this;
    }
    if (this.field === 0) {
      throw new StatusError(Status.DATA_LOSS, "a log entry carries no known request");
    }
    return this;
  }

  #readHeader(data: Uint8Array, start: number, end: number): void {
    this.askerStart = start;
    this.askerEnd = end;
    if (start >= end || data[start] !== headerIdTag) return;
    const idEnd = this.#id.read(data, start + 1, end);
    if (idEnd < 0) return;
    this.askerStart = idEnd;
    this.idPrefix = this.#id.prefix;
    this.idCounter = this.#id.counter;
  }
}
