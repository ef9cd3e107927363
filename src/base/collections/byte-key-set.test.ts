// Compares ByteKeySet with a Set of strings.

import fc from "fast-check";
import { expect, test } from "vitest";
import { runSteps } from "../async/steps.ts";
import { latin1Bytes } from "../bytes.ts";
import { ByteKeySet } from "./byte-key-set.ts";

test("numbers distinct keys in insertion order, and sorts them by their bytes", () => {
  const part = fc.constantFrom("\0", "a", "b", "\xff", "long/".repeat(30));
  const key = fc.array(part, { maxLength: 5 }).map((parts) => parts.join(""));
  const set = new ByteKeySet(400);
  const property = fc.property(fc.array(key, { maxLength: 400, size: "max" }), (keys) => {
    set.clear();
    const distinct = [...new Set(keys)];
    const ids = keys.map((text) => set.add(latin1Bytes(`<${text}>`), 1, 1 + text.length));
    expect(ids.map((id) => distinct[id])).toEqual(keys);
    expect(Array.from(runSteps(set.sorted()), (id) => distinct[id])).toEqual(distinct.toSorted());
    expect(set.isCrowded).toBe(false);
  });
  fc.assert(property, { numRuns: 30 });
});
