// What a group keeps in this process. `main` has what was loaded here, or was set here as at its owner; `copies` what
// came from other peers. They are apart because changes go around in two rounds: first every peer forgets what it loaded,
// then every peer forgets its copies, which until then may have been made of something that was not forgotten yet.

import type { Clock } from "../io/time/clock.ts";
import type { Change, Entry } from "../wire/generated/groupcache.ts";
import { ByteCache, type CacheStats, type Eviction } from "./byte-cache.ts";
import type { CacheEntry } from "./entries.ts";
import { sizeOf } from "./entries.ts";
import { ownBytes } from "./loader.ts";
import { offerEntries, TakeOver } from "./take-over.ts";

export interface GroupStoreOptions {
  readonly bytesMax: number;
  readonly eviction: Eviction;
  /** After this time no change that a copy could have missed is under way any more: it is as good as loaded here. */
  readonly copiesSettleMs: number;
}

export interface GroupStoreDependencies {
  readonly clock: Clock;
  /** Entries that are older may have been removed by a peer that can not be reached. -Infinity: all are good. */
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
    const copiesBytes = Math.ceil(options.bytesMax / 8);
    this.#main = new ByteCache(
      Math.max(1, Math.floor(options.bytesMax) - copiesBytes),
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

  /** Room for copies. */
  get freeBytes(): number {
    return this.#copies.freeBytes;
  }

  /** False for what is larger than all the room. */
  canKeep(key: string, value: Uint8Array | undefined): boolean {
    return sizeOf({ value }, key) <= this.#main.entryBytesMax;
  }

  find(key: string): CacheEntry | undefined {
    const nowMs = this.#clock.now();
    const trustedFromMs = this.#trustedFromMs(nowMs);
    return this.#main.get(key, nowMs, trustedFromMs) ?? this.#copies.get(key, nowMs, trustedFromMs);
  }

  /** As `find`, for a peer. `isSettled`: the peer may make a copy that it gives to others. */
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
      // Peers take this process for the owner, so that is its place.
      this.#copies.delete(key);
      this.#main.set(key, copy);
    }
    return { entry: copy, isSettled };
  }

  /** Whether the key is there, for those who have counted their get already. */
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

  /** A change of one key. */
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

  /** Entries for a peer that owns them now, as `offerEntries` gives them. */
  offer(isWanted: (key: string) => boolean, bytesMax: number): Generator<Entry[], void> {
    const toEntry = (key: string, { value, expiresAtMs }: CacheEntry) => {
      const nowMs = this.#clock.now();
      const isGood = nowMs < expiresAtMs && this.#trustedFromMs(nowMs) === Number.NEGATIVE_INFINITY;
      if (value === undefined || !isGood) return undefined;
      return { key, value, ttlMs: toWireTtl(expiresAtMs - nowMs) };
    };
    return offerEntries(this.#main, isWanted, toEntry, bytesMax);
  }

  /** Keeps what another peer offers, as far as there is room for it. */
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
    return { value: ownBytes(value), expiresAtMs, loadedAtMs };
  }
}

const maxWireTtl = 0xffff_ffff;

/** Zero says "for ever": what ends right now has one millisecond left. */
export function toWireTtl(ttlMs: number): number {
  if (ttlMs === Number.POSITIVE_INFINITY) return 0;
  return Math.min(maxWireTtl, Math.max(1, Math.floor(ttlMs)));
}

export function fromWireTtl(ttlMs: number): number {
  return ttlMs === 0 ? Number.POSITIVE_INFINITY : ttlMs;
}
