// The KeyValues of one answer within a reply, encoded as its repeated field while they are read: a few buffers instead
// of one for each key.

import { copyRange, emptyBytes } from "../../../base/bytes.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import { bytesFieldSize } from "../../../wire/reply-writer.ts";
import type { BytesVisitor } from "../../mvcc/reader.ts";

/** Tags of RangeResponse.kvs and DeleteRangeResponse.prev_kvs. */
export const KeyValuesTag = { range: 0x12, deleted: 0x1a } as const;

/** gRPC clients take messages below 2 GiB. The margin is for the reply's header and the framing. */
export const maxReplyBytes = 2 ** 31 - 1024;
const maxPartBytes = 256 * 1024;

export class PackedKeyValues {
  bytes = 0;
  readonly #tag: number;
  readonly #maxBytes: number;
  readonly #full: Buffer[] = [];
  #part: Buffer = emptyBytes;
  #at = 0;

  /** What comes beyond `maxBytes` is counted, and not kept. */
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
