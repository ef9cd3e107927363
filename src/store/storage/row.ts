// A table row, represented as offsets into reused buffers. For short rows, allocating two Buffers
// per row would take a third of a scan's time.

/**
 * The key is key[0, keyLength) and the value is source[valueStart, valueEnd). Both are valid until
 * the producer advances to the next row.
 */
export interface Row<Bytes extends Uint8Array = Uint8Array> {
  readonly key: Bytes;
  keyLength: number;
  source: Bytes;
  valueStart: number;
  valueEnd: number;
  isTombstone: boolean;
}

export function rowKey({ key, keyLength }: Row<Buffer>): Buffer {
  return key.subarray(0, keyLength);
}

export function rowValue({ source, valueStart, valueEnd }: Row<Buffer>): Buffer {
  return source.subarray(valueStart, valueEnd);
}

/** A value at bytes[valueStart, valueEnd). */
export interface ValueView {
  readonly bytes: Buffer;
  readonly valueStart: number;
  readonly valueEnd: number;
}
