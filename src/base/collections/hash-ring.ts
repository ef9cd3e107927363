// A consistent hash ring. Each owner has a number of points on the ring that is proportional to its
// weight. A key belongs to the next point, so adding or removing an owner moves only the keys next
// to that owner's points.

import { hashText } from "../text/hash-text.ts";

export interface RingOwner {
  /**
   * Determines the positions of the owner's points. A name has the same positions in every process.
   */
  readonly name: string;
  readonly weight: number;
}

/**
 * Number of points for an owner of average weight. It is reduced if the ring would exceed
 * `maxPoints`.
 */
const pointsPerOwner = 160;

const maxPoints = 65_536;

export class HashRing {
  /** The positions of the points, sorted. `#owners` holds each point's owner at the same index. */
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

  /** Returns the index of the point that `hash` belongs to. The ring must not be empty. */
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

  /** Returns the index of the point's owner in the list passed to the constructor. */
  ownerAt(point: number): number {
    return this.#owners[point] as number;
  }
}
