import { expect, test } from "vitest";
import { explore } from "./explore.ts";
import { loadCore } from "./load-core.ts";
import { ObjectCodec } from "./object-codec.ts";
import { exploreWithout, type Rule, rules } from "./rules.ts";
import { shortScenarios } from "./scenarios.ts";
import { TupleTable } from "./tuple-table.ts";

test("a scenario has a counterexample only while its rule is removed", async () => {
  const scenario = shortScenarios["damaged copies"];
  const rule = rules.find((one) => one.scenario === scenario.name) as Rule;
  const core = await loadCore();
  const { failure } = exploreWithout(rule, core);
  expect(failure?.violation).toContain("acknowledged entry 5 is lost");
  expect(failure?.trace.at(-1)).toMatch(/vote, \d>\d voteResp$/);
  expect(explore(scenario, core).failure).toBeUndefined();
  expect(() => explore(scenario, core, 100)).toThrow("more than 100 states");
});

test("removing a rule replaces one function of the bundle, and restoring it puts that back", async () => {
  const { modules } = await loadCore();
  const prototypes = [modules.doubt.Doubt.prototype, modules.absences.AbsenceTracker.prototype];
  const listFunctions = () => [
    ...Object.values(modules).flatMap((exports) => Object.values(exports)),
    ...prototypes.flatMap((prototype) =>
      Object.values(Object.getOwnPropertyDescriptors(prototype)).map(({ value }) => value),
    ),
  ];
  const originals = listFunctions();
  const countChanged = () => listFunctions().filter((one, at) => one !== originals[at]).length;
  for (const { name, remove } of rules) {
    const restore = remove(modules);
    expect(countChanged(), name).toBe(1);
    restore();
    expect(countChanged(), name).toBe(0);
  }
});

test("the codec keeps classes and shared fields, and ignores the order of a map", () => {
  class Holder {
    first = { id: 2n ** 63n, bytes: Uint8Array.of(1, 200) };
    second = this.first;
    map = new Map<number, unknown>();
    numbers = new Set([-1, 31, 32, 0.5, Number.POSITIVE_INFINITY]);
  }
  const codec = new ObjectCodec();
  const [one, other] = [new Holder(), new Holder()];
  one.map.set(1, [undefined, null]).set(2, one);
  other.map.set(2, other).set(1, [undefined, null]);
  const text = codec.encode(one);
  expect(codec.encode(other)).toBe(text);
  const copy = codec.decode<Holder>(text);
  expect(copy).toStrictEqual(one);
  expect([copy.second === copy.first, copy.map.get(2) === copy]).toEqual([true, true]);
  other.second = { ...other.first };
  expect(codec.encode(other)).not.toBe(text);
});

test("the table keeps the number of each tuple while it grows", () => {
  const table = new TupleTable(2);
  const tuples = Array.from({ length: 3000 }, (_, at) => Int32Array.of(at % 50, -(at / 50)));
  for (const _ of [1, 2]) expect(tuples.map((one) => table.add(one))).toEqual([...tuples.keys()]);
  const target = new Int32Array(2);
  table.read(2999, target);
  expect(target).toEqual(tuples[2999]);
});
