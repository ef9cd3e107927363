import { expect, test } from "vitest";
import { ReadCache } from "./read-cache.ts";

const value = new Uint8Array(100);

/** Reads a key through the cache and returns whether it was a hit. */
function read(cache: ReadCache, key: string): boolean {
  if (cache.get(key)) return true;
  cache.offer(key, value);
  return false;
}

test("caches a key on its second read", () => {
  const cache = new ReadCache(1024 * 1024);
  expect([1, 2, 3, 4].map(() => read(cache, "a"))).toEqual([false, false, true, true]);
});

test("keys that are read once do not evict hot keys", () => {
  const cache = new ReadCache(1024 * 1024);
  const hot = Array.from({ length: 500 }, (_, at) => `hot/${at}`);
  for (const key of [...hot, ...hot]) read(cache, key);
  // Each round reads more than twice as many keys as the cache holds.
  for (let round = 0; round < 20; round++) {
    for (let at = 0; at < 10_000; at++) read(cache, `cold/${round}/${at}`);
    expect(hot.filter((key) => !read(cache, key))).toEqual([]);
  }
});

test("uniform reads of more large values than fit are rarely admitted", () => {
  const cache = new ReadCache(1024 * 1024);
  const large = new Uint8Array(3000);
  const keys = Array.from({ length: 2000 }, (_, at) => `key/${at}`);
  for (const key of [...keys, ...keys]) cache.offer(key, large);
  expect(keys.filter((key) => cache.get(key)).length).toBeLessThan(20);
});

test("caches a copy, because the offered bytes are reused", () => {
  const cache = new ReadCache(1024 * 1024);
  const bytes = Uint8Array.of(1);
  cache.offer("a", bytes);
  cache.offer("a", bytes);
  bytes[0] = 2;
  expect(cache.get("a")?.[0]).toBe(1);
});

test("cached values do not pin the buffers that were allocated between them", () => {
  const cache = new ReadCache(1024 * 1024);
  const keys = Array.from({ length: 500 }, (_, at) => `key/${at}`);
  for (const key of [...keys, ...keys]) {
    read(cache, key);
    Buffer.allocUnsafe(3000);
  }
  const pinned = new Set(keys.map((key) => (cache.get(key) as Uint8Array).buffer));
  expect([...pinned].reduce((sum, one) => sum + one.byteLength, 0)).toBeLessThan(100_000);
});
