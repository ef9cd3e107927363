import fc from "fast-check";
import { expect, test } from "vitest";
import { TokenBucket } from "../../../base/limits/token-bucket.ts";
import { type KeyUse, touches } from "./key-uses.ts";
import { RateLimits } from "./rate-limits.ts";

test("no interval takes more tokens than the burst plus the refill", () => {
  const take = fc.record({
    afterMs: fc.integer({ min: -50, max: 500 }),
    count: fc.integer({ min: 1, max: 5 }),
  });
  fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 200 }),
      fc.integer({ min: 5, max: 50 }),
      fc.array(take, { maxLength: 200 }),
      (perSecond, burst, takes) => {
        const bucket = new TokenBucket(perSecond, burst, 0);
        const taken: [number, number][] = [];
        let nowMs = 0;
        let latestMs = 0;
        for (const { afterMs, count } of takes) {
          nowMs += afterMs;
          latestMs = Math.max(latestMs, nowMs);
          if (!bucket.has(count, latestMs)) continue;
          bucket.take(count);
          taken.push([latestMs, count]);
        }
        for (let from = 0; from < taken.length; from++) {
          let sum = 0;
          for (let to = from; to < taken.length; to++) {
            const [atMs, count] = taken[to] as [number, number];
            sum += count;
            const flowedMs = atMs - (taken[from] as [number, number])[0];
            expect(sum).toBeLessThanOrEqual(burst + (flowedMs * perSecond) / 1000 + 1e-6);
          }
        }
      },
    ),
    { seed: 9, numRuns: 200 },
  );
});

test("refills over time and admits a request larger than the burst when the bucket is full", () => {
  const bucket = new TokenBucket(10, 5, 0);
  expect(bucket.has(5, 0)).toBe(true);
  bucket.take(5);
  expect(bucket.has(1, 99)).toBe(false);
  expect(bucket.has(1, 100)).toBe(true);
  expect(bucket.has(50, 499)).toBe(false);
  expect(bucket.has(50, 500)).toBe(true);
  bucket.take(50);
  expect(bucket.has(1, 5000)).toBe(false);
  expect(bucket.has(1, 5100)).toBe(true);
  // A clock that goes backwards adds no tokens.
  bucket.take(1);
  expect(bucket.has(1, 0)).toBe(false);
});

test("a range touches a prefix if any of its keys starts with it", () => {
  const text = fc.string({ unit: fc.constantFrom("a", "b"), maxLength: 3 });
  const all = ["", "a", "b"].flatMap((one) => ["", "a", "b"].map((two) => one + two));
  const keys = [...new Set(all.flatMap((one) => all.map((two) => one + two)))];
  fc.assert(
    fc.property(text, text, text, (key, end, prefix) => {
      fc.pre(end === "" || key < end);
      const inRange = keys.filter((one) => (end === "" ? one === key : one >= key && one < end));
      const some = inRange.some((one) => one.startsWith(prefix));
      if (some) expect(touches({ isWrite: false, key, end }, prefix)).toBe(true);
      if (end === "") expect(touches({ isWrite: false, key, end }, prefix)).toBe(some);
    }),
    { seed: 4, numRuns: 500 },
  );
  expect(touches({ isWrite: false, key: "x", end: "\0" }, "a")).toBe(false);
  expect(touches({ isWrite: false, key: "a", end: "\0" }, "x")).toBe(true);
});

const anyone = { prefix: "", user: "", client: "" };
const unlimited = {
  writesPerSecond: Number.POSITIVE_INFINITY,
  readsPerSecond: Number.POSITIVE_INFINITY,
  writeBurst: 1,
  readBurst: 1,
};

function write(key: string): KeyUse {
  return { isWrite: true, key, end: "" };
}

test("a wildcard rule has a bucket per user or client, and errors describe the rule", () => {
  const limits = new RateLimits([
    { ...anyone, ...unlimited, user: "*", writesPerSecond: 1 },
    { ...anyone, ...unlimited, prefix: "/jobs/", client: "*", readsPerSecond: 2, readBurst: 2 },
  ]);
  const put = (user: string, nowMs: number) =>
    limits.take([write("k")], user, "10.0.0.1", nowMs)?.message;
  expect(put("alice", 0)).toBeUndefined();
  expect(put("alice", 0)).toBe(
    "portal: limit reached: exceeded 1 writes per second of user alice (see --limits-file)",
  );
  expect(put("bob", 0)).toBeUndefined();
  expect(put("", 0)).toBeUndefined();
  expect(put("", 0)).toBeUndefined();
  expect(put("alice", 1000)).toBeUndefined();
  const read = (client: string) =>
    limits.take([{ isWrite: false, key: "/jobs/", end: "/jobs0" }], "", client, 0)?.message;
  expect([read("a"), read("a"), read("b")]).toEqual([undefined, undefined, undefined]);
  expect(read("a")).toContain('exceeded 2 reads per second of client a under "/jobs/"');
});

test("a call that one rule refuses takes no tokens from other rules", () => {
  const limits = new RateLimits([
    { ...anyone, ...unlimited, writesPerSecond: 1, writeBurst: 3 },
    { ...anyone, ...unlimited, prefix: "a", writesPerSecond: 1 },
  ]);
  expect(limits.take([write("a")], "", "", 0)).toBeUndefined();
  for (let i = 0; i < 5; i++) expect(limits.take([write("a")], "", "", 0)).toBeDefined();
  expect(limits.take([write("b"), write("c")], "", "", 0)).toBeUndefined();
  expect(limits.take([write("b")], "", "", 0)).toBeDefined();
});
