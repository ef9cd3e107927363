// A half-open range of keys in byte order, as latin1 strings. It is the decoded form of a request's
// key and range end.

import { asBuffer, latin1 } from "../../../base/bytes.ts";

export interface KeySpan {
  readonly start: string;
  /** Exclusive upper bound, or undefined if there is none. */
  readonly end: string | undefined;
}

/** Converts a request's key and range end. A range end of one zero byte means no upper bound. */
export function spanOf(key: Buffer, rangeEnd: Buffer): KeySpan {
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return {
    start: key.latin1Slice(0, key.length),
    end: isOpen ? undefined : rangeEnd.latin1Slice(0, rangeEnd.length),
  };
}

/** Like `spanOf`, but returns the key itself if the range end is empty. */
export function keyOrSpanOf(key: Uint8Array, rangeEnd: Uint8Array | undefined): string | KeySpan {
  return rangeEnd?.length ? spanOf(asBuffer(key), asBuffer(rangeEnd)) : latin1(key);
}

export function isBelow(key: string, end: string | undefined): boolean {
  return end === undefined || key < end;
}

export function minEnd(a: string | undefined, b: string | undefined): string | undefined {
  return a !== undefined && isBelow(a, b) ? a : b;
}
