import { expect, it } from "vitest";
import { GhostQueue } from "./ghost-queue.ts";

it("remembers an evicted key once, until a cache's worth of other entries is evicted", () => {
  const ghosts = new GhostQueue(64 * 1024);
  ghosts.add(1, 1024);
  expect(ghosts.take(2)).toBe(false);
  expect(ghosts.take(1)).toBe(true);
  expect(ghosts.take(1)).toBe(false);

  ghosts.add(1, 1024);
  ghosts.add(2, 60 * 1024);
  expect(ghosts.take(1)).toBe(true);
  ghosts.add(3, 64 * 1024);
  expect(ghosts.take(2)).toBe(false);
  expect(ghosts.take(3)).toBe(true);
  expect(ghosts.bytes).toBeLessThanOrEqual(1024);
});
