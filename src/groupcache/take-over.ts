// A new owner gets entries from the one before, so that a deploy does not leave the cluster cold. What is changed while
// they are on their way is not taken: the old value could come after the change.

import type { Entry } from "../wire/generated/groupcache.ts";
import type { CacheEntry } from "./entries.ts";

/** Changes that are remembered during one take-over; with more it ends. */
const maxChanges = 10_000;

/** What the receiving side remembers for as long as it takes. */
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

/** What the giving side reads its entries from. */
export interface Offered {
  /** The latest used first. */
  keys(): Iterable<string>;
  peek(key: string): CacheEntry | undefined;
}

/** Keys that are looked at, whoever they belong to, and how many between two pauses. */
const maxKeys = 200_000;
const keysPerStep = 2_000;
const batchBytes = 64 * 1024;

/**
 * Batches of the entries that `isWanted`, up to `maxBytes`. Empty batches are pauses: the caller lets others run before it
 * goes on.
 */
export function* offerEntries(
  offered: Offered,
  isWanted: (key: string) => boolean,
  toEntry: (key: string, entry: CacheEntry) => Entry | undefined,
  maxBytes: number,
): Generator<Entry[], void> {
  const keys: string[] = [];
  // A copy of the order: the cache changes it with every get.
  for (const key of offered.keys()) if (keys.push(key) === maxKeys) break;
  let batch: Entry[] = [];
  let bytes = 0;
  let leftBytes = maxBytes;
  for (const [i, key] of keys.entries()) {
    if (i % keysPerStep === keysPerStep - 1 && batch.length === 0) yield [];
    if (!isWanted(key)) continue;
    const found = offered.peek(key);
    const entry = found && toEntry(key, found);
    if (entry === undefined) continue;
    const entryBytes = entry.value.length + 2 * key.length;
    if (entryBytes > leftBytes) break;
    leftBytes -= entryBytes;
    bytes += entryBytes;
    batch.push(entry);
    if (bytes < batchBytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
