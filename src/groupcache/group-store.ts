// Stores a group's entries in this process. `main` holds values that were loaded here or set on
// this process as their owner. `copies` holds values that came from other peers.
//
// The two caches are separate because invalidation runs in two rounds. In the first round, every
// peer drops the value that it loaded. In the second, every peer drops its copy, which it may have
// fetched from a peer that had not finished the first round yet.

import type { Clock } from "../io/time/clock.ts";
import type { Change, Entry } from "../wire/generated/groupcache.ts";
import { ByteCache, type CacheStats, type Eviction } from "./cache/byte-cache.ts";
import type { CacheEntry } from "./cache/eviction-policy.ts";
import { sizeOf } from "./cache/eviction-policy.ts";
import { detachBytes } from "./loader.ts";
import { offerEntries, TakeOver } from "./peers/take-over.ts";

export interface GroupStoreOptions {
  readonly maxBytes: number;
  readonly eviction: Eviction;
  /**
   * Age after which any change that a copy could have missed has completed. The copy can then be
   * treated as if it were loaded here.
   */
  readonly copiesSettleMs: number;
}

export interface GroupStoreDependencies {
  readonly clock: Clock;
  /**
   * Returns the oldest load time that is still trusted. Older entries may have been removed by an
   * unreachable peer. The result is -Infinity if all entries are trusted.
   */
  readonly trustedFromMs: (nowMs: number) => number;
}

export class GroupStore {
  readonly #main: ByteCache;
  readonly #copies: ByteCache;
  readonly #copiesSettleMs: number;
  readonly #clock: Clock;
  readonly #trustedFromMs: (nowMs: number) => number;
  readonly #takeOvers = new Set<TakeOver>();

  constructor(options: GroupStoreOptions, { clock, trustedFromMs }: GroupStoreDependencies) {
    const copiesBytes = Math.ceil(options.maxBytes / 8);
    this.#main = new ByteCache(
      Math.max(1, Math.floor(options.maxBytes) - copiesBytes),
      options.eviction,
    );
    this.#copies = new ByteCache(copiesBytes, options.eviction);
    this.#copiesSettleMs = options.copiesSettleMs;
    this.#clock = clock;
    this.#trustedFromMs = trustedFromMs;
  }

  get main(): CacheStats {
    return this.#main.stats;
  }

  get copies(): CacheStats {
    return this.#copies.stats;
  }

  /** Free space in the cache of copies. */
  get freeBytes(): number {
    return this.#copies.freeBytes;
  }

  /** Reports whether an entry fits into the main cache at all. */
  canKeep(key: string, value: Uint8Array | undefined): boolean {
    return sizeOf({ value }, key) <= this.#main.maxEntryBytes;
  }

  find(key: string): CacheEntry | undefined {
    const nowMs = this.#clock.now();
    const trustedFromMs = this.#trustedFromMs(nowMs);
    return this.#main.get(key, nowMs, trustedFromMs) ?? this.#copies.get(key, nowMs, trustedFromMs);
  }

  /** Looks up a key for a peer. `isSettled` is true if that peer may cache the result. */
  findForPeer(key: string): {
    readonly entry: CacheEntry | undefined;
    readonly isSettled: boolean;
  } {
    const nowMs = this.#clock.now();
    const trustedFromMs = this.#trustedFromMs(nowMs);
    const own = this.#main.get(key, nowMs, trustedFromMs);
    if (own !== undefined) return { entry: own, isSettled: true };
    const copy = this.#copies.get(key, nowMs, trustedFromMs);
    if (copy === undefined) return { entry: undefined, isSettled: true };
    const isSettled = nowMs - copy.loadedAtMs > this.#copiesSettleMs;
    if (isSettled) {
      // Peers treat this process as the key's owner, so the entry belongs in the main cache.
      this.#copies.delete(key);
      this.#main.set(key, copy);
    }
    return { entry: copy, isSettled };
  }

  /** Returns a valid entry from the main cache without counting another get. */
  peek(key: string): CacheEntry | undefined {
    const nowMs = this.#clock.now();
    const entry = this.#main.peek(key);
    if (entry === undefined || nowMs >= entry.expiresAtMs) return undefined;
    return entry.loadedAtMs < this.#trustedFromMs(nowMs) ? undefined : entry;
  }

  keep(key: string, entry: CacheEntry): void {
    this.#main.set(key, entry);
  }

  keepCopy(key: string, entry: CacheEntry): void {
    this.#copies.set(key, entry);
  }

  /** Applies a set or removal of one key. */
  change(key: string, { onlyCopies, entry }: Pick<Change, "onlyCopies" | "entry">): void {
    this.#copies.delete(key);
    for (const takeOver of this.#takeOvers) takeOver.onChange(key);
    if (onlyCopies) return;
    this.#main.delete(key);
    if (entry !== undefined) this.#main.set(key, this.#received(entry, this.#clock.now()));
  }

  clear(onlyCopies: boolean): void {
    this.#copies.clear();
    for (const takeOver of this.#takeOvers) takeOver.stop();
    if (!onlyCopies) this.#main.clear();
  }

  /** Yields batches of entries for a peer that now owns them. See `offerEntries`. */
  offer(isWanted: (key: string) => boolean, maxBytes: number): Generator<Entry[], void> {
    const toEntry = (key: string, { value, expiresAtMs }: CacheEntry) => {
      const nowMs = this.#clock.now();
      const isGood = nowMs < expiresAtMs && this.#trustedFromMs(nowMs) === Number.NEGATIVE_INFINITY;
      if (value === undefined || !isGood) return undefined;
      return { key, value, ttlMs: toWireTtl(expiresAtMs - nowMs) };
    };
    return offerEntries(this.#main, isWanted, toEntry, maxBytes);
  }

  /** Stores the entries that another peer hands over, while there is free space. */
  async takeOver(batches: AsyncIterable<{ readonly entries: readonly Entry[] }>): Promise<void> {
    const takeOver = new TakeOver();
    this.#takeOvers.add(takeOver);
    const loadedAtMs = this.#clock.now();
    try {
      for await (const { entries } of batches) {
        for (const entry of entries) {
          const { key, value } = entry;
          if (this.#copies.freeBytes < value.length + 2 * key.length + 1_024) takeOver.stop();
          if (!takeOver.allows(key) || this.#main.peek(key) || this.#copies.peek(key)) continue;
          this.#copies.set(key, this.#received(entry, loadedAtMs));
        }
        if (takeOver.isOver) return;
      }
    } finally {
      this.#takeOvers.delete(takeOver);
    }
  }

  #received({ value, ttlMs }: Entry, loadedAtMs: number): CacheEntry {
    const expiresAtMs = this.#clock.now() + fromWireTtl(ttlMs);
    return { value: detachBytes(value), expiresAtMs, loadedAtMs };
  }
}

const maxWireTtl = 0xffff_ffff;

/**
 * Encodes a TTL for the wire. Zero means "no expiry", so an entry that is about to expire gets one
 * millisecond.
 */
export function toWireTtl(ttlMs: number): number {
  if (ttlMs === Number.POSITIVE_INFINITY) return 0;
  return Math.min(maxWireTtl, Math.max(1, Math.floor(ttlMs)));
}

export function fromWireTtl(ttlMs: number): number {
  return ttlMs === 0 ? Number.POSITIVE_INFINITY : ttlMs;
}
