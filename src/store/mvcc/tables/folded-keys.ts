// Key folding, which stores user keys that are longer than the backend allows. All keys of at least
// 950 bytes that share their first 950 bytes are folded into one row. That prefix is the row's
// name, and the row holds the suffixes in sorted order. A shorter key is its own row name. Unlike
// hashing, this preserves the order of the keys exactly.

/**
 * Keys of this length or more are folded. After escaping and with a revision appended, 950 bytes
 * still fit in a backend key.
 */
export const foldedKeyBytes = 950;

/** A page read from a table ends early once its rows reach this size. Only long keys cause that. */
export const maxPageBytes = 2 * 1024 * 1024;

/** Returns the name of the row that holds `key`. */
export function rowNameOf(key: string): string {
  return key.length < foldedKeyBytes ? key : key.slice(0, foldedKeyBytes);
}

/** Returns whether a row with this name is folded and so may hold several keys. */
export function isFolded(rowName: string): boolean {
  return rowName.length === foldedKeyBytes;
}

/** Returns an exclusive upper bound on the names of the rows that can hold keys below `end`. */
export function rowBound(end: string): string {
  return end.length <= foldedKeyBytes ? end : successor(end.slice(0, foldedKeyBytes));
}

/** Returns the key that immediately follows `key` in byte order. */
export function successor(key: string): string {
  return `${key}\0`;
}

/**
 * Returns the smallest key that belongs to a row after the named one, or undefined if no such key
 * exists.
 */
export function afterRow(rowName: string): string | undefined {
  if (!isFolded(rowName)) return successor(rowName);
  // Every key with a folded name as its prefix is in that row, so skip the whole prefix.
  let length = rowName.length;
  while (length > 0 && rowName.charCodeAt(length - 1) === 0xff) length--;
  if (length === 0) return undefined;
  return rowName.slice(0, length - 1) + String.fromCharCode(rowName.charCodeAt(length - 1) + 1);
}
