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
