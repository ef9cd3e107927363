// The log encoding of a command. It is an InternalRaftRequest that holds a header (request id and
// principal) and the client's request. The request's bytes are copied in unchanged, without being
// decoded and re-encoded. The command of a numbered write follows a prefix (wire/write-numbers.ts).

import { copyRange } from "../../../base/bytes.ts";
import type { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import { FieldReader, varintSize, WireType, writeVarint } from "../../../base/encoding/varint.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { entryPrefixBytes, hasPrefix } from "../../../wire/write-numbers.ts";
import { RequestIdReader, requestIdSize, writeRequestId } from "./request-id.ts";

const headerField = 100;
const headerTag = headerField * 8 + WireType.bytes;
const headerIdTag = 0x08;
const headerSize = 1 + requestIdSize;
/**
 * Field number of a v2 API request. etcd 3.4 and 3.5 log these without the InternalRaftRequest
 * wrapper. In that case this field is the v2 method name, and the remaining fields belong to the v2
 * request.
 */
export const v2RequestField = 2;
const anonymousHeader = new Uint8Array(0);

/**
 * Encodes message[start, end) as a command. `field` is the request's field number in
 * InternalRaftRequest. `idPrefix` and `idCounter` form the request id. `principal` holds the
 * encoded header fields that identify the user. The caller must fill the first `prefixBytes`.
 */
export function encodeCommand(
  field: number,
  idPrefix: number,
  idCounter: number,
  message: Uint8Array,
  start: number,
  end: number,
  memory: SlabAllocator,
  principal: Uint8Array = anonymousHeader,
  prefixBytes = 0,
): Buffer {
  const length = end - start;
  const tag = field * 8 + WireType.bytes;
  const header = headerSize + principal.length;
  // The header is a two-byte tag, a length, the ID (field 1) and the principal.
  const size = 2 + varintSize(header) + header + varintSize(tag) + varintSize(length) + length;
  const data = memory.allocate(prefixBytes + size);
  let at = writeVarint(data, prefixBytes, headerTag);
  at = writeVarint(data, at, header);
  data[at++] = headerIdTag;
  at = writeRequestId(data, at, idPrefix, idCounter);
  for (let i = 0; i < principal.length; i++) data[at++] = principal[i] as number;
  at = writeVarint(data, at, tag);
  at = writeVarint(data, at, length);
  copyRange(message, start, end, data, at);
  return data;
}

/**
 * Locates the request, its id and its principal inside a logged command without copying. One view
 * is reused for every entry.
 */
export class CommandView {
  field = 0;
  start = 0;
  end = 0;
  /** The two parts of the request id. Both are 0 if the command has no id. */
  idPrefix = 0;
  idCounter = 0;
  /**
   * Range of the header fields that identify the user. It is empty for an unauthenticated command.
   */
  principalStart = 0;
  principalEnd = 0;
  readonly #reader = new FieldReader(new Uint8Array(0));
  readonly #id = new RequestIdReader();

  /** Parses an entry's data. Throws a StatusError if the entry contains no request. */
  read(data: Uint8Array): this {
    const start = hasPrefix(data, 0, data.length, entryPrefixBytes) ? entryPrefixBytes : 0;
    const reader = this.#reader.reset(data, start, data.length);
    this.field = 0;
    this.idPrefix = 0;
    this.idCounter = 0;
    this.principalStart = this.principalEnd = 0;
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
      throw new StatusError(Status.DATA_LOSS, "a log entry contains no known request");
    }
    return this;
  }

  #readHeader(data: Uint8Array, start: number, end: number): void {
    this.principalStart = start;
    this.principalEnd = end;
    if (start >= end || data[start] !== headerIdTag) return;
    const idEnd = this.#id.read(data, start + 1, end);
    if (idEnd < 0) return;
    this.principalStart = idEnd;
    this.idPrefix = this.#id.prefix;
    this.idCounter = this.#id.counter;
  }
}
