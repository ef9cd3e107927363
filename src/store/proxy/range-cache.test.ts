import { describe, expect, test } from "vitest";
import { RangeCache } from "./range-cache.ts";

const bytes = (text: string) => Buffer.from(text, "latin1");

function fill(cache: RangeCache, id: string, key: string, end = "", revision = 0): void {
  const read = cache.beginRead(bytes(key), bytes(end));
  cache.keep(read, { id, key: bytes(key), rangeEnd: bytes(end), revision }, bytes(id));
}

describe("RangeCache", () => {
  test("invalidates exactly the entries that a write overlaps", () => {
    const cases: readonly [key: string, end: string, gone: string[]][] = [
      ["b", "", ["b", "a-c", "from b"]],
      ["a", "", ["a", "a-c"]],
      ["a", "b", ["a", "a-c"]],
      ["a", "\0", ["a", "b", "z", "a-c", "from b"]],
      ["x", "", ["from b"]],
      ["\xff", "", ["from b"]],
    ];
    for (const [key, end, gone] of cases) {
      const cache = new RangeCache();
      fill(cache, "a", "a");
      fill(cache, "b", "b");
      fill(cache, "z", "z");
      fill(cache, "a-c", "a", "c");
      fill(cache, "from b", "b", "\0");
      cache.invalidate(bytes(key), bytes(end));
      const left = ["a", "b", "z", "a-c", "from b"].filter((id) => cache.get(id, 0) === undefined);
      expect(left, `${key} ${end}`).toEqual(gone);
    }
  });

  test("does not cache a read that raced with a write to its range", () => {
    const cache = new RangeCache();
    const read = cache.beginRead(bytes("a"), bytes("c"));
    cache.invalidate(bytes("b"), bytes(""));
    cache.keep(read, { id: "x", key: bytes("a"), rangeEnd: bytes("c"), revision: 0 }, bytes("old"));
    expect(cache.get("x", 0)).toBeUndefined();
  });

  test("keeps responses for a past revision until it is compacted", () => {
    const cache = new RangeCache();
    fill(cache, "at 5", "a", "", 5);
    cache.invalidate(bytes("a"), bytes(""));
    expect(cache.get("at 5", 5)).toEqual(bytes("at 5"));
    cache.compact(6);
    expect(cache.get("at 5", 5)).toBe("compacted");
    expect(cache.size).toBe(0);
    fill(cache, "at 5", "a", "", 5);
    expect(cache.size).toBe(0);
  });

  test("counts the request's keys towards the size limit", () => {
    const cache = new RangeCache(100_000);
    for (let i = 0; i < 20; i++) fill(cache, `${i}`, "k".repeat(30_000));
    expect(cache.size).toBe(3);
  });

  test("evicts the least recently used entry at the size limit", () => {
    const cache = new RangeCache(161_000);
    const value = Buffer.alloc(10_000);
    for (let i = 0; i < 20; i++) {
      const key = bytes(`k${i}`);
      const read = cache.beginRead(key, bytes(""));
      cache.keep(read, { id: `k${i}`, key, rangeEnd: bytes(""), revision: 0 }, value);
      cache.get("k0", 0);
    }
    expect(cache.size).toBe(16);
    expect(cache.get("k0", 0)).toBe(value);
    expect(cache.get("k1", 0)).toBeUndefined();
  });
});
