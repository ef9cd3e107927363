// A binary min-heap of leases, ordered by time.
//
// Renewing a lease does not move its entry, so a renewal costs nothing here. Instead, the caller
// compares each popped entry with the lease's current expiry and pushes it again if it was early.

import type { Lease } from "./lease.ts";

interface Entry {
  readonly timeMs: number;
  readonly lease: Lease;
}

export class LeaseHeap {
  readonly #entries: Entry[] = [];

  get size(): number {
    return this.#entries.length;
  }

  /** The earliest time in the heap, or Infinity if the heap is empty. */
  get firstTimeMs(): number {
    return this.#entries[0]?.timeMs ?? Number.POSITIVE_INFINITY;
  }

  clear(): void {
    this.#entries.length = 0;
  }

  /** Removes the entries of every lease for which `isKept` returns false. */
  retain(isKept: (lease: Lease) => boolean): void {
    for (const { lease, timeMs } of this.#entries.splice(0)) {
      if (isKept(lease)) this.push(lease, timeMs);
    }
  }

  push(lease: Lease, timeMs: number): void {
    const entries = this.#entries;
    const entry = { timeMs, lease };
    let index = entries.length;
    entries.push(entry);
    while (index > 0) {
      const parent = (index - 1) >> 1;
      const above = entries[parent] as Entry;
      if (above.timeMs <= timeMs) break;
      entries[index] = above;
      index = parent;
    }
    entries[index] = entry;
  }

  /** Removes and returns the lease with the earliest time; undefined when empty. */
  pop(): Lease | undefined {
    const entries = this.#entries;
    const first = entries[0];
    const last = entries.pop();
    if (first === undefined || last === undefined) return undefined;
    if (entries.length > 0) this.#siftDown(last);
    return first.lease;
  }

  /** Places `entry` at the root and sifts it down. */
  #siftDown(entry: Entry): void {
    const entries = this.#entries;
    const count = entries.length;
    let index = 0;
    for (;;) {
      let child = index * 2 + 1;
      if (child >= count) break;
      const right = child + 1;
      if (right < count && (entries[right] as Entry).timeMs < (entries[child] as Entry).timeMs) {
        child = right;
      }
      const below = entries[child] as Entry;
      if (below.timeMs >= entry.timeMs) break;
      entries[index] = below;
      index = child;
    }
    entries[index] = entry;
  }
}
