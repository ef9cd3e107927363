// Collects the KeyValues of one response and encodes them as a repeated field while they are read.
// This needs a few large buffers instead of one buffer per key.

import { copyRange, emptyBytes } from "../../../base/bytes.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import { bytesFieldSize } from "../../../wire/reply-writer.ts";
import type { BytesVisitor } from "../../mvcc/state/reader.ts";

/** Tags of RangeResponse.kvs and DeleteRangeResponse.prev_kvs. */
export const KeyValuesTag = { range: 0x12, deleted: 0x1a } as const;

/**
 * gRPC clients accept messages below 2 GiB. The margin leaves space for the response header and the
 * framing.
 */
export const maxReplyBytes = 2 ** 31 - 1024;
const maxPartBytes = 256 * 1024;

export class PackedKeyValues {
  bytes = 0;
  readonly #tag: number;
  readonly #maxBytes: number;
  readonly #full: Buffer[] = [];
  #part: Buffer = emptyBytes;
  #at = 0;

  /** KeyValues beyond `maxBytes` are counted in `bytes` but not stored. */
  constructor(tag: number, maxBytes = maxReplyBytes) {
    this.#tag = tag;
    this.#maxBytes = maxBytes;
  }

  readonly add: BytesVisitor = (source, start, end) => {
    const size = bytesFieldSize(end - start);
    this.bytes += size;
    if (this.bytes > this.#maxBytes) return;
    if (this.#at + size > this.#part.length) {
      if (this.#at > 0) this.#full.push(this.#part.subarray(0, this.#at));
      this.#part = Buffer.allocUnsafe(Math.max(size, Math.min(this.bytes, maxPartBytes)));
      this.#at = 0;
    }
    this.#part[this.#at] = this.#tag;
    const at = writeVarint(this.#part, this.#at + 1, end - start);
    this.#at = copyRange(source, start, end, this.#part, at);
  };

  parts(): readonly Buffer[] {
    const isWhole = this.#at === this.#part.length;
    return [...this.#full, isWhole ? this.#part : this.#part.subarray(0, this.#at)];
  }
}
