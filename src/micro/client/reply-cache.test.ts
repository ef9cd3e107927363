import { expect, test } from "vitest";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { ReplyCache } from "./reply-cache.ts";

const replyOf = (bytes: number) => ({ headers: {}, body: new Uint8Array(bytes) });

test("returns a reply until its TTL expires", () => {
  const clock = new ManualClock();
  const cache = new ReplyCache(clock);
  const reply = replyOf(1);
  cache.set("a", reply, 1_000);
  clock.advance(999);
  expect(cache.get("a")).toBe(reply);
  clock.advance(2);
  expect(cache.get("a")).toBeUndefined();
});

test("evicts the least recently used replies", () => {
  const cache = new ReplyCache();
  const forMs = 3_600_000;
  const part = 10 << 20;
  for (const key of ["a", "b", "c"]) cache.set(key, replyOf(part), forMs);
  cache.get("a");
  cache.set("d", replyOf(part), forMs);
  cache.set("too large", replyOf(4 * part), forMs);
  const kept = ["a", "b", "c", "d", "too large"].filter((key) => cache.get(key) !== undefined);
  expect(kept).toEqual(["a", "c", "d"]);
});
