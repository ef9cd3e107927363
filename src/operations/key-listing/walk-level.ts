// Groups the flat key space into the entries of one level, as if a separator divided it into folders.
//
// A listing streams the keys, and cancels the stream to skip the rest of a large folder. Its cost
// per entry is therefore bounded. A Range request with a limit would be simpler, but its reply has
// the count of the whole range. Portal takes that count from buckets, whereas etcd visits every
// key. Neither counts for a RangeStream without a limit.

import { asBuffer, equalBytes } from "../../base/bytes.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type { KeyWalk } from "./key-walk.ts";

export interface Entry {
  /** The whole key, or a folder's prefix with its separator. It shares the memory of its chunk. */
  readonly key: Uint8Array;
  /** Undefined for a folder. */
  readonly kv: KeyValue | undefined;
  /** The number of keys that were read. */
  keys: number;
  /** The size of those keys and, if they were read, of their values. */
  bytes: number;
  /** True if the rest of the folder was skipped, so that it may have more keys. */
  isSkipped: boolean;
  /** The largest folder directly inside this one, if values were read. */
  largest?: Subfolder | undefined;
}

export interface Subfolder {
  readonly key: Uint8Array;
  bytes: number;
}

export interface LevelOptions {
  readonly separator: Uint8Array;
  /** Reads every key with its value, instead of only enough keys to name the entries. */
  readonly measures?: boolean;
}

/** Skipping starts another scan, which is not worth a round trip for a folder of fewer keys. */
const minSkippedKeys = 64;

/** Yields the entries directly below the walk's prefix, in key order and in batches. */
export async function* walkLevel(
  walk: KeyWalk,
  { separator, measures = false }: LevelOptions,
): AsyncGenerator<Entry[], void> {
  const folderOf = folderRule(walk.prefix, separator);
  let last: Entry | undefined;
  let subfolder: Subfolder | undefined;
  for await (const kvs of walk.chunks(!measures)) {
    const finished: Entry[] = [];
    for (const kv of kvs) {
      if (!last || last.kv || !hasAt(kv.key, 0, last.key)) {
        if (last) finished.push(last);
        const folder = folderOf(kv.key);
        const key = folder ?? kv.key;
        last = { key, kv: folder ? undefined : kv, keys: 0, bytes: 0, isSkipped: false };
      }
      last.keys += 1;
      last.bytes += kv.key.length + kv.value.length;
      if (measures && !last.kv) subfolder = addToSubfolder(last, subfolder, kv, separator);
    }
    if (!measures && last && last.keys >= minSkippedKeys) {
      last.isSkipped = true;
      walk.skip(last.key);
    }
    if (finished.length > 0) yield finished;
  }
  if (last) yield [last];
}

/** Keys arrive in order, so a key is either in the `previous` subfolder or in one that is new. */
function addToSubfolder(
  entry: Entry,
  previous: Subfolder | undefined,
  { key, value }: KeyValue,
  separator: Uint8Array,
): Subfolder | undefined {
  let subfolder = previous;
  if (!subfolder || !hasAt(key, 0, subfolder.key)) {
    const prefix = subfolderOf(entry.key, key, separator);
    if (!prefix) return undefined;
    subfolder = { key: new Uint8Array(prefix), bytes: 0 };
  }
  subfolder.bytes += key.length + value.length;
  if (subfolder.bytes > (entry.largest?.bytes ?? 0)) entry.largest = subfolder;
  return subfolder;
}

/** Returns the folder directly inside `folder` that contains `key`, if any. */
export function subfolderOf(folder: Uint8Array, key: Uint8Array, separator: Uint8Array) {
  const at = asBuffer(key).indexOf(separator, folder.length + 1);
  return at === -1 ? undefined : key.subarray(0, at + separator.length);
}

/**
 * Returns a function that finds the folder directly below `prefix` that contains a key, if any. For
 * example, "app/users/7" under "app/" is in "app/users/". A separator at the start of a name is part
 * of that name.
 */
export function folderRule(prefix: Uint8Array, separator: Uint8Array) {
  const isNameStart =
    prefix.length === 0 || equalBytes(prefix.subarray(-separator.length), separator);
  return (key: Uint8Array): Uint8Array | undefined => {
    const leadingBytes = isNameStart && hasAt(key, prefix.length, separator) ? separator.length : 0;
    const at = asBuffer(key).indexOf(separator, prefix.length + leadingBytes);
    return at === -1 ? undefined : key.subarray(0, at + separator.length);
  };
}

function hasAt(key: Uint8Array, offset: number, part: Uint8Array): boolean {
  for (let at = 0; at < part.length; at++) if (key[offset + at] !== part[at]) return false;
  return true;
}
