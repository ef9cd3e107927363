import { expect, test } from "vitest";
import { mutantsOf, sample, withMutant, withProbes } from "./mutants.mjs";

const text = `function f(a, b) {
  // Offsets must survive “non-ASCII” text.
  assert(a >= 0);
  if ((a + 1) < b && a !== 2) b = a * 2;
  return b;
}`;
const mutants = mutantsOf("f.ts", text);

function call(source, values, onProbe) {
  return new Function("assert", "mutantDiffers", `return ${source}`)(() => {}, onProbe)(...values);
}

test("mutates conditions, operators and statements, but not assertions", () => {
  expect(mutants.map(({ original, replacement }) => `${original} → ${replacement}`)).toEqual([
    "(a + 1) < b && a !== 2 → true",
    "(a + 1) < b && a !== 2 → false",
    "(a + 1) < b → true",
    "a !== 2 → true",
    "(a + 1) < b → (a + 1) <= b",
    "a + 1 → a - 1",
    "a !== 2 → a === 2",
    "b = a * 2; → ;",
    "a * 2 → a / 2",
  ]);
});

test.each([
  [0, 1],
  [1, 9],
  [2, 9],
  [5, 0],
])("probes keep the result for (%i, %i) and report every mutant that changes it", (...values) => {
  const reached = new Set();
  const result = call(text, values);
  expect(call(withProbes(text, mutants), values, (id) => reached.add(id))).toBe(result);
  const unreached = mutants.filter(({ id }) => !reached.has(id));
  expect(unreached).not.toEqual([]);
  for (const mutant of unreached) expect(call(withMutant(text, mutant), values)).toBe(result);
});

test("a sample depends on the seed, but not on the positions of the mutants", () => {
  const ids = (source, seed) => sample(mutantsOf("f.ts", source), seed, 4).map(({ id }) => id);
  expect(ids(text, 1)).toHaveLength(4);
  expect(ids(`// A comment.\n${text}`, 1)).toEqual(ids(text, 1));
  expect(ids(text, 2)).not.toEqual(ids(text, 1));
});
