import { expect, test } from "vitest";
import { TransientSet } from "./transient.ts";

test("keeps its entries and their order while it replaces its table", () => {
  const [set, model] = [new TransientSet<number>(), new Set<number>()];
  for (let item = 1; item < 5000; item++) {
    set.add(item);
    model.add(item);
    if (item % 100 > 0) expect(set.delete(item - 7)).toBe(model.delete(item - 7));
  }
  expect([set.size, set.values(), set.has(93), set.has(94)]).toEqual([
    model.size,
    [...model],
    true,
    false,
  ]);
});
