import { LRUCache } from "lru-cache";
import { describe, expect, it } from "vitest";
import { scaled } from "../../../test/support/length.ts";
import { Random } from "../../base/random.ts";
import { ByteCache, evictions } from "./byte-cache.ts";
import { type CacheEntry, sizeOf } from "./eviction-policy.ts";

const entryOf = (bytes: number): CacheEntry => ({
  value: new Uint8Array(bytes),
  expiresAtMs: Number.POSITIVE_INFINITY,
  loadedAtMs: 0,
});
const get = (cache: ByteCache, key: string) => cache.get(key, 0, Number.NEGATIVE_INFINITY);

/**
 * Yields Zipf-distributed requests for 10,000 keys. For a fifth of the time, every second request
 * is for a key that never recurs.
 */
function* requests(count: number): Generator<string, void> {
  const random = new Random(1);
  const sums = new Float64Array(10_000);
  let sum = 0;
  for (let i = 0; i < sums.length; i++) sums[i] = sum += (i + 1) ** -0.9;
  for (let i = 0; i < count; i++) {
    const isScan = i % 10_000 < 2_000 && i % 2 === 0;
    const at = random.float() * sum;
    let [low, high] = [0, sums.length - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((sums[middle] as number) < at) low = middle + 1;
      else high = middle;
    }
    yield isScan ? `scan ${i}` : `key ${low}`;
  }
}

describe.each(evictions)("ByteCache, %s", (eviction) => {
  it("has more hits than plain LRU on a workload with scans", () => {
    const [maxBytes, count] = [200_000, 40_000];
    const cache = new ByteCache(maxBytes, eviction);
    const entry = entryOf(100);
    const list = new LRUCache<string, CacheEntry>({
      maxSize: maxBytes,
      sizeCalculation: (_entry, key) => 256 + 2 * key.length + 100,
    });
    let listHits = 0;
    for (const key of requests(count)) {
      if (get(cache, key) === undefined) cache.set(key, entry);
      if (list.get(key) === undefined) list.set(key, entry);
      else listHits++;
    }
    expect(cache.stats.hits).toBeGreaterThan(1.1 * listHits);
    expect(cache.stats).toMatchObject({ gets: count });
    expect(cache.stats.evictions).toBe(count - cache.stats.hits - cache.stats.items);
  });

  it("uses its full capacity before the first hit", () => {
    const cache = new ByteCache(10_000, eviction);
    for (let i = 0; i < 9; i++) cache.set(`${i}`, entryOf(700));
    expect(cache.stats).toMatchObject({ items: 9, evictions: 0 });
  });

  it("never returns a stale entry or exceeds its capacity, and keeps exact statistics", () => {
    const maxBytes = 10_000;
    for (let seed = 1; seed <= scaled(4); seed++) {
      const random = new Random(seed);
      const cache = new ByteCache(maxBytes, eviction);
      // Every entry that was set and not deleted, whether or not the cache has evicted it.
      const model = new Map<string, CacheEntry>();
      const counted = { gets: 0, hits: 0, evictions: 0 };
      let items = 0;
      for (let nowMs = 0; nowMs < 800; nowMs++) {
        const key = `${random.below(40)}`;
        const wasThere = cache.peek(key) !== undefined;
        let gone = 0;
        if (random.chance(0.5)) {
          const trustedFromMs = random.chance(0.1) ? nowMs - 200 : Number.NEGATIVE_INFINITY;
          const found = cache.get(key, nowMs, trustedFromMs);
          const entry = model.get(key);
          const isGood =
            entry && nowMs < entry.expiresAtMs && entry.loadedAtMs >= trustedFromMs && wasThere;
          expect(found, `seed ${seed}`).toBe(isGood ? entry : undefined);
          counted.gets++;
          if (isGood) counted.hits++;
          else gone = wasThere ? 1 : 0;
        } else if (random.chance(0.1)) {
          cache.delete(key);
          model.delete(key);
          gone = wasThere ? 1 : 0;
        } else if (random.chance(0.005)) {
          cache.clear();
          model.clear();
          gone = items;
        } else {
          const value = new Uint8Array(random.below(random.pick([100, 2_000, 12_000])));
          const expiresAtMs = random.chance(0.5) ? nowMs + 300 : Number.POSITIVE_INFINITY;
          const entry = { value, expiresAtMs, loadedAtMs: nowMs };
          cache.set(key, entry);
          model.set(key, entry);
          const isKept = cache.peek(key) === entry;
          // The ghost table uses a small part of the capacity.
          if (sizeOf(entry, key) < 0.98 * maxBytes) expect(isKept, `seed ${seed}`).toBe(true);
          if (!isKept) expect(cache.peek(key)).toBeUndefined();
          gone = Number(wasThere) - Number(isKept);
        }
        const { stats } = cache;
        // Any entry that disappeared without being deleted or expiring was evicted.
        counted.evictions += items - gone - stats.items;
        items = stats.items;
        expect(stats, `seed ${seed}`).toMatchObject(counted);
        expect(stats.bytes).toBeLessThanOrEqual(maxBytes);
        expect(new Set(cache.keys()).size).toBe(items);
      }
      expect(counted.evictions).toBeGreaterThan(100);
    }
  });

  it("keeps a large new entry, but not one that exceeds its capacity", () => {
    const cache = new ByteCache(10_000, eviction);
    for (let i = 0; i < 30; i++) {
      cache.set(`${i}`, entryOf(500));
      get(cache, `${i}`);
    }
    cache.set("large", entryOf(9_000));
    expect(get(cache, "large")).toBeDefined();
    expect(get(cache, "large")).toBeDefined();
    cache.set("too large", entryOf(10_000));
    expect(get(cache, "too large")).toBeUndefined();
    expect(get(cache, "large")).toBeDefined();
  });
});
