// Finds the largest entries of a level. Memory depends on how many are kept, not on how many exist.

import type { KeyWalk } from "./key-walk.ts";
import { type Subfolder, walkLevel } from "./walk-level.ts";

export interface Usage {
  keys: number;
  /** The size of the keys and their current values. */
  bytes: number;
}

export interface EntryUsage extends Usage {
  readonly kind: "key" | "folder";
  readonly key: Uint8Array;
  readonly largest: Subfolder | undefined;
}

export interface LevelUsage {
  /** The largest entry comes first. Entries of equal size are in key order. */
  readonly entries: readonly EntryUsage[];
  /** The sum of the entries beyond the limit. */
  readonly others: Usage & { entries: number };
  readonly total: Usage;
}

export async function measureLevel(
  walk: KeyWalk,
  { separator, limit }: { readonly separator: Uint8Array; readonly limit: number },
): Promise<LevelUsage> {
  const entries: EntryUsage[] = [];
  const others = { entries: 0, keys: 0, bytes: 0 };
  const total = { keys: 0, bytes: 0 };
  for await (const batch of walkLevel(walk, { separator, measures: true })) {
    for (const { key, kv, keys, bytes, largest } of batch) {
      // The copy keeps an entry from retaining the values of its whole chunk.
      entries.push({ kind: kv ? "key" : "folder", key: new Uint8Array(key), keys, bytes, largest });
      total.keys += keys;
      total.bytes += bytes;
    }
    for (const { keys, bytes } of entries.sort((a, b) => b.bytes - a.bytes).splice(limit)) {
      others.entries += 1;
      others.keys += keys;
      others.bytes += bytes;
    }
  }
  return { entries, others, total };
}
