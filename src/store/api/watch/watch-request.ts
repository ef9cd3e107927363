// A reusable view of an encoded WatchRequest. The key and the range end are copies, so callers may
// keep them.

import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import type { Watcher } from "../../mvcc/watch/watcher.ts";

const none = Buffer.alloc(0);
const noPut = 0;
const noDelete = 1;

/** An int64 watch id. It is a number if it is a safe integer, and a bigint otherwise. */
export type WatchId = number | bigint;

export class WatchRequestView {
  /** The type of the request, or undefined if the message holds none of the known types. */
  kind: "create" | "cancel" | "progress" | undefined;
  watchId: WatchId = 0;
  key: Buffer = none;
  rangeEnd: Buffer = none;
  startRevision = 0;
  progressNotify = false;
  prevKv = false;
  fragment = false;
  noPut = false;
  noDelete = false;
  readonly #outer = new FieldReader(none);
  readonly #inner = new FieldReader(none);

  /** Parses source[start, end). Throws a `StatusError` if the bytes are malformed. */
  read(source: Uint8Array, start: number, end: number): this {
    this.kind = undefined;
    const outer = this.#outer.reset(source, start, end);
    while (outer.next()) {
      if (outer.wireType !== WireType.bytes) continue;
      this.#inner.reset(source, outer.valueStart, outer.valueEnd);
      if (outer.field === 1) this.#readCreate();
      else if (outer.field === 2) this.#readCancel();
      else if (outer.field === 3) this.kind = "progress";
    }
    return this;
  }

  #readCreate(): void {
    const inner = this.#inner;
    this.kind = "create";
    this.watchId = 0;
    this.key = this.rangeEnd = none;
    this.startRevision = 0;
    this.progressNotify = this.prevKv = this.fragment = false;
    this.noPut = this.noDelete = false;
    while (inner.next()) {
      if (inner.wireType === WireType.bytes) this.#bytesField(inner);
      else if (inner.wireType === WireType.varint) this.#numberField(inner);
    }
  }

  #bytesField(inner: FieldReader): void {
    if (inner.field === 1) {
      this.key = inner.copyBytes();
    } else if (inner.field === 2) {
      this.rangeEnd = inner.copyBytes();
    } else if (inner.field === 5) {
      // The filters are packed, and each known value takes one byte.
      for (let i = inner.valueStart; i < inner.valueEnd; i++) {
        this.#filter(inner.source[i] as number);
      }
    }
  }

  #numberField(inner: FieldReader): void {
    switch (inner.field) {
      case 3:
        this.startRevision = inner.int64();
        break;
      case 4:
        this.progressNotify = inner.bool();
        break;
      case 5:
        this.#filter(inner.int32());
        break;
      case 6:
        this.prevKv = inner.bool();
        break;
      case 7:
        this.watchId = readWatchId(inner);
        break;
      case 8:
        this.fragment = inner.bool();
        break;
    }
  }

  #filter(filter: number): void {
    if (filter === noPut) this.noPut = true;
    else if (filter === noDelete) this.noDelete = true;
  }

  #readCancel(): void {
    this.kind = "cancel";
    this.watchId = 0;
    while (this.#inner.next()) {
      if (this.#inner.field === 1 && this.#inner.wireType === WireType.varint) {
        this.watchId = readWatchId(this.#inner);
      }
    }
  }
}

function readWatchId(reader: FieldReader): WatchId {
  const rounded = reader.int64();
  return Number.isSafeInteger(rounded) ? rounded : reader.int64Big();
}

/** The lowest key. As a `range_end`, it means that the range has no upper bound. */
export const zeroByte: Buffer = Buffer.alloc(1);

/**
 * Converts a request's `range_end` for the hub. An empty value (one key) becomes undefined, and a
 * single zero byte (no upper bound) becomes an empty buffer.
 */
export function rangeEndOf(rangeEnd: Buffer): Buffer | undefined {
  if (rangeEnd.length === 0) return undefined;
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? Buffer.alloc(0) : rangeEnd;
}

/** Returns the `key` and `range_end` of the request that created a watcher. */
export function requestedRangeOf({ group }: Watcher): [key: Buffer, rangeEnd: Buffer] {
  const { start, end = "" } = group.range;
  return [Buffer.from(start, "latin1"), end === null ? zeroByte : Buffer.from(end, "latin1")];
}
