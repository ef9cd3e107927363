// Transfers entries from a key's previous owner to its new owner, so that a deployment does not
// leave the cache cold. Keys that change during the transfer are skipped, because the old value
// could arrive after the change.

import type { Entry } from "../../wire/generated/groupcache.ts";
import type { ByteCache } from "../cache/byte-cache.ts";
import type { CacheEntry } from "../cache/eviction-policy.ts";

/** Maximum number of changed keys to track. The transfer stops if there are more. */
const maxChanges = 10_000;

/** The receiver's state for one transfer. */
export class TakeOver {
  readonly #changed = new Set<string>();
  #isOver = false;

  get isOver(): boolean {
    return this.#isOver;
  }

  onChange(key: string): void {
    this.#changed.add(key);
    if (this.#changed.size > maxChanges) this.stop();
  }

  stop(): void {
    this.#isOver = true;
    this.#changed.clear();
  }

  allows(key: string): boolean {
    return !this.#isOver && !this.#changed.has(key);
  }
}

/**
 * Limits on the keys that one transfer examines in total, and between two yields to the event loop.
 */
const maxKeys = 200_000;
const keysPerStep = 2_000;
const batchBytes = 64 * 1024;

/**
 * Yields batches of the entries that `isWanted` selects, up to `maxBytes` in total. An empty batch
 * asks the caller to yield to the event loop.
 */
export function* offerEntries(
  source: ByteCache,
  isWanted: (key: string) => boolean,
  toEntry: (key: string, entry: CacheEntry) => Entry | undefined,
  maxBytes: number,
): Generator<Entry[], void> {
  const keys: string[] = [];
  // Copy the keys first, because every get changes their order.
  for (const key of source.keys()) if (keys.push(key) === maxKeys) break;
  let batch: Entry[] = [];
  let bytes = 0;
  let remainingBytes = maxBytes;
  for (const [i, key] of keys.entries()) {
    if (i % keysPerStep === keysPerStep - 1 && batch.length === 0) yield [];
    if (!isWanted(key)) continue;
    const found = source.peek(key);
    const entry = found && toEntry(key, found);
    if (entry === undefined) continue;
    const entryBytes = entry.value.length + 2 * key.length;
    if (entryBytes > remainingBytes) break;
    remainingBytes -= entryBytes;
    bytes += entryBytes;
    batch.push(entry);
    if (bytes < batchBytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
