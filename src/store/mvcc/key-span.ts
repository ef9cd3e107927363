// A stretch of keys in byte order, with one char per byte: what a request's key and range end mean.

export interface KeySpan {
  readonly start: string;
  /** Exclusive; undefined: to the last key. */
  readonly end: string | undefined;
}

/** A range end of one zero byte is no end. */
export function spanOf(key: Buffer, rangeEnd: Buffer): KeySpan {
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return {
    start: key.latin1Slice(0, key.length),
    end: isOpen ? undefined : rangeEnd.latin1Slice(0, rangeEnd.length),
  };
}

export function isBelow(key: string, end: string | undefined): boolean {
  return end === undefined || key < end;
}

export function lesserEnd(a: string | undefined, b: string | undefined): string | undefined {
  return a !== undefined && isBelow(a, b) ? a : b;
}
