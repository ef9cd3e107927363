// Finds the largest entries of a level, by their live data and history together. Memory depends on how
// many are kept, not on how many exist.

import { latin1, latin1Bytes } from "../../base/bytes.ts";
import type { KeyWalk } from "./key-walk.ts";
import { emptyHistory, folderMark, type LevelHistory } from "./measure-history.ts";
import { folderRule, type Subfolder, walkLevel } from "./walk-level.ts";

export interface Usage {
  keys: number;
  /** The size of the keys and their current values. */
  bytes: number;
  /** The size of the earlier values and the deletions, with their keys. */
  historyBytes: number;
}

export interface EntryUsage extends Usage {
  readonly kind: "key" | "folder";
  readonly key: Uint8Array;
  /** The subfolders with the most live data, and with the most history. */
  readonly largest: Subfolder | undefined;
  largestHistory?: Subfolder | undefined;
}

export interface LevelUsage {
  /** The largest entry comes first. Live entries of equal size are in key order. */
  readonly entries: readonly EntryUsage[];
  /** The sum of the entries beyond the limit. */
  readonly others: Usage & { entries: number };
  readonly total: Usage;
}

export interface MeasureOptions {
  readonly separator: Uint8Array;
  readonly limit: number;
  readonly history?: LevelHistory;
}

export async function measureLevel(
  walk: KeyWalk,
  { separator, limit, history = emptyHistory() }: MeasureOptions,
): Promise<LevelUsage> {
  const entries: EntryUsage[] = [];
  const others = { entries: 0, keys: 0, bytes: 0, historyBytes: history.bytes };
  const total = { keys: 0, bytes: 0, historyBytes: history.bytes };
  const keepLargest = () => {
    entries.sort((a, b) => b.bytes + b.historyBytes - (a.bytes + a.historyBytes));
    for (const { keys, bytes } of entries.splice(limit)) {
      others.entries += 1;
      others.keys += keys;
      others.bytes += bytes;
    }
  };
  const unmatched = new Map(history.entries);
  for await (const batch of walkLevel(walk, { separator, measures: true })) {
    for (const { key, kv, keys, bytes, largest } of batch) {
      const name = unmatched.size === 0 ? "" : latin1(key) + (kv ? "" : folderMark);
      const historyBytes = unmatched.get(name) ?? 0;
      unmatched.delete(name);
      const kind = kv ? "key" : "folder";
      // The copy keeps an entry from retaining the values of its whole chunk.
      entries.push({ kind, key: new Uint8Array(key), keys, bytes, historyBytes, largest });
      total.keys += keys;
      total.bytes += bytes;
    }
    keepLargest();
  }
  for (const [name, historyBytes] of unmatched) entries.push(deletedEntry(name, historyBytes));
  keepLargest();
  for (const { historyBytes } of entries) others.historyBytes -= historyBytes;
  addLargestHistory(entries, history, folderRule(walk.prefix, separator));
  return { entries, others, total };
}

function deletedEntry(name: string, historyBytes: number): EntryUsage {
  const kind = name.endsWith(folderMark) ? "folder" : "key";
  const key = latin1Bytes(name.replace(folderMark, ""));
  return { kind, key, keys: 0, bytes: 0, historyBytes, largest: undefined };
}

function addLargestHistory(
  entries: readonly EntryUsage[],
  { subfolders }: LevelHistory,
  folderOf: (key: Uint8Array) => Uint8Array | undefined,
): void {
  const folders = entries.filter(({ kind }) => kind === "folder");
  const byName = new Map(folders.map((entry) => [latin1(entry.key), entry]));
  for (const [name, bytes] of subfolders) {
    const key = latin1Bytes(name);
    const entry = byName.get(latin1(folderOf(key) ?? key));
    if (entry && bytes > (entry.largestHistory?.bytes ?? 0)) entry.largestHistory = { key, bytes };
  }
}
