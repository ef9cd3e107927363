// A ring of hashes on which every owner has many places, as many as its weight asks for. A key belongs to
// the next place on the ring, so an owner that comes or goes moves only the keys next to its places.

import { hashText } from "../text/hash-text.ts";

export interface RingOwner {
  /** Where its places are; the same name gives the same places everywhere. */
  readonly name: string;
  readonly weight: number;
}

/** Places of an owner with average weight, as long as the whole ring may be that large. */
const pointsPerOwner = 160;

const maxPoints = 65_536;

export class HashRing {
  /** Sorted. `#owners` has whose place it is, at the same index. */
  readonly #hashes: Uint32Array;
  readonly #owners: Uint32Array;

  constructor(owners: readonly RingOwner[]) {
    const total = owners.reduce((sum, owner) => sum + owner.weight, 0);
    const each = Math.min(pointsPerOwner, maxPoints / Math.max(1, owners.length));
    const points: { hash: number; owner: number }[] = [];
    owners.forEach(({ name, weight }, owner) => {
      const count = Math.max(1, Math.round((each * owners.length * weight) / total));
      for (let i = 0; i < count; i++) points.push({ hash: hashText(`${name}_${i}`), owner });
    });
    points.sort((a, b) => a.hash - b.hash || a.owner - b.owner);
    this.#hashes = Uint32Array.from(points, (point) => point.hash);
    this.#owners = Uint32Array.from(points, (point) => point.owner);
  }

  get size(): number {
    return this.#hashes.length;
  }

  /** The index of the place that `hash` belongs to. The ring must not be empty. */
  find(hash: number): number {
    const hashes = this.#hashes;
    let low = 0;
    let high = hashes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((hashes[middle] as number) < hash) low = middle + 1;
      else high = middle;
    }
    return low === hashes.length ? 0 : low;
  }

  /** The index of the owner, in the list that was given. */
  ownerAt(point: number): number {
    return this.#owners[point] as number;
  }
}
