import { expect, test } from "vitest";
import { RangeTree } from "./range-tree.ts";

// A search whose end is below all ranges never turns to an upper child. It finds exactly the ranges
// on the path from the root to the lowest one, and so reveals the shape of the tree.
test.each([
  ...["bcd", "bdc", "cbd", "cdb", "dbc", "dcb"].map((order) => [order, "bc"]),
  ["gfecdb", "bcdf"],
  ["bcdefgh", "bc"],
  ["bcdefghi", "bce"],
  ["ihgfedcb", "bcdf"],
])("inserting %s gives a red-black tree whose lowest path is %s", (order, path) => {
  const tree = new RangeTree([...order].map((start) => ({ start, end: `${start}z` })));
  const found = [...order].filter((start) => tree.containsInverted(start, "a"));
  expect(found.sort().join("")).toBe(path);
});
