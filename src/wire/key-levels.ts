// Defines the levels of a key, by which load is reported. A level ends after each "/" or ":" that is
// not the key's first byte, so "/registry/pods/web" has the levels "/registry/" and "pods/".

/** Returns the offset after the first separator in bytes[from, end), or -1 if there is none. */
export function levelEnd(bytes: Uint8Array, from: number, end: number): number {
  for (let at = from; at < end; at++) {
    const byte = bytes[at];
    if (byte === 0x2f || byte === 0x3a) return at + 1;
  }
  return -1;
}

/** Returns the first `count` levels of a key or prefix, or all of them if it has fewer. */
export function firstLevels(key: Uint8Array, count: number): Uint8Array {
  let length = 0;
  for (let level = 0; level < count; level++) {
    const end = levelEnd(key, Math.max(length, 1), key.length);
    if (end < 0) break;
    length = end;
  }
  return key.subarray(0, length);
}
