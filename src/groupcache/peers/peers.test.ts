import { assert as check, property, string, uniqueArray } from "fast-check";
import { describe, expect, it } from "vitest";
import { PeerRing } from "./peers.ts";

const keys = Array.from({ length: 20_000 }, (_, i) => `users/${i}`);
const addresses = (count: number) => Array.from({ length: count }, (_, i) => `10.0.0.${i}:7800`);

function countOwned(ring: PeerRing): number[] {
  const counts = new Map(ring.addresses.map((address) => [address, 0]));
  for (const key of keys) {
    const owner = ring.ownerOf(key) as string;
    counts.set(owner, (counts.get(owner) as number) + 1);
  }
  return [...counts.values()];
}

describe("PeerRing", () => {
  it.each([2, 3, 10, 50])("gives each of %i peers about the same share", (count) => {
    const fair = keys.length / count;
    for (const owned of countOwned(new PeerRing(addresses(count)))) {
      expect(owned / fair).toBeGreaterThan(0.6);
      expect(owned / fair).toBeLessThan(1.5);
    }
  });

  it("moves only the keys of the peer that joins or leaves, for any addresses", () => {
    const someKeys = keys.slice(0, 100);
    const lists = uniqueArray(string({ minLength: 1 }), { minLength: 2, maxLength: 8 });
    check(
      property(lists, ([newcomer, ...others]) => {
        const before = new PeerRing(others);
        const after = new PeerRing([newcomer as string, ...others.toReversed()]);
        for (const key of someKeys) {
          const owner = after.ownerOf(key);
          if (owner !== newcomer) expect(owner).toBe(before.ownerOf(key));
        }
      }),
      { numRuns: 25 },
    );
  });

  it("has no owner without peers", () => {
    expect(new PeerRing([]).ownerOf("k")).toBeUndefined();
    expect(new PeerRing(["a", "a"]).addresses).toEqual(["a"]);
  });
});
