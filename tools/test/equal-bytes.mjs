// Lets `toEqual` recognize equal buffers with one native comparison. Vitest itself compares them
// byte by byte, which takes about a second per megabyte. It still decides every other case.
import { expect } from "vitest";

// This file runs again for each test file in a shared process, where the testers would accumulate.
const isAdded = Symbol.for("portal.equalBytes");
if (!globalThis[isAdded]) {
  globalThis[isAdded] = true;
  expect.addEqualityTesters([
    (a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) && a.equals(b) ? true : undefined),
  ]);
}
