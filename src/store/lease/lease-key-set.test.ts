import { expect, test } from "vitest";
import { Random } from "../../base/random.ts";
import { LeaseKeySet } from "./lease-key-set.ts";

test("the set agrees with a model while pages split and empty, and snapshots do not change", () => {
  const random = new Random(1n);
  const set = new LeaseKeySet();
  const model = new Map(
    [1n, 2n, 2n ** 63n - 1n, -(2n ** 63n), -1n].map((id) => [id, new Set<string>()]),
  );
  const snapshots: [Iterable<string>, string][] = [];
  for (const addShare of [0.9, 0.7, 0.1, 0, 0, 0.9]) {
    for (let i = 0; i < 8000; i++) {
      const [id, keys] = random.pick([...model]);
      const number = random.below(1200);
      const key = `\xff${number}`.padEnd(number % 400 === 0 ? 70_000 : number % 30, "\0");
      const had = keys.has(key);
      const adds = random.chance(addShare);
      if (adds) keys.add(key);
      else keys.delete(key);
      if ((adds ? !set.add(id, key) : set.delete(id, key)) !== had)
        expect.fail(`wrong result for key ${number}`);
    }
    for (const [id, keys] of model) {
      const sorted = [...keys].sort();
      snapshots.push([set.snapshot(id, keys.size), sorted.join()]);
      if (keys.size > 0) expect(set.bounds(id)).toEqual([sorted[0], sorted.at(-1)]);
    }
  }
  for (const [snapshot, expected] of snapshots) expect([...snapshot].join()).toBe(expected);
});

test("the snapshot of a small lease is a plain array, because a generator doubles the cost of revoking it", () => {
  const set = new LeaseKeySet();
  for (const id of [1n, 2n, 3n]) for (const key of ["b", "a"]) set.add(id, key);
  expect(set.snapshot(2n, 2)).toEqual(["a", "b"]);
});
