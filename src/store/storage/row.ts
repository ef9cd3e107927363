// A row of a table, as offsets into buffers that are used again: for short rows, two Buffers each would cost a third of
// the time.

/** The key is key[0, keyLength), the value source[valueStart, valueEnd). Valid until whoever gave it moves on. */
export interface Row<Bytes extends Uint8Array = Uint8Array> {
  readonly key: Bytes;
  keyLength: number;
  source: Bytes;
  valueStart: number;
  valueEnd: number;
  isTombstone: boolean;
}

export function keyOf({ key, keyLength }: Row<Buffer>): Buffer {
  return key.subarray(0, keyLength);
}

export function valueIn({ source, valueStart, valueEnd }: Row<Buffer>): Buffer {
  return source.subarray(valueStart, valueEnd);
}
