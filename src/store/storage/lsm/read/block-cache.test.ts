import { expect, test } from "vitest";
import { BlockCache } from "./block-cache.ts";
import type { SSTableFile } from "./sstable-file.ts";

test("admits a block of large rows on its third read", () => {
  const [cache, file] = [new BlockCache(1024 * 1024), { id: 1 } as SSTableFile];
  expect([1, 2, 3].map(() => cache.admits(file, 4096))).toEqual([false, false, true]);
});
