// A map and a set for entries that come and go with every call.
//
// V8 rebuilds the table of such a Map every few dozen changes, in the generation of the previous table, and
// leaves the entries in that one. Once a table has reached the old generation, all its successors are
// therefore garbage there, and keep their entries alive through every minor collection. In a busy client, that
// takes a quarter of the CPU time. A copy starts in the young generation again, so these classes make one regularly.

/** A copy is made after this many deletions, and four more for each entry, which bounds its cost. */
const minDeletions = 256;

export class TransientMap<Key, Value> {
  #map = new Map<Key, Value>();
  #deletions = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.#map.delete(key)) return false;
    if (++this.#deletions > minDeletions + 4 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#deletions = 0;
    }
    return true;
  }

  /** Returns a new array, in the order of insertion. */
  values(): Value[] {
    return [...this.#map.values()];
  }
}

export class TransientSet<Item> extends TransientMap<Item, Item> {
  add(item: Item): void {
    this.set(item, item);
  }

  has(item: Item): boolean {
    return this.get(item) !== undefined;
  }
}
