// An ordered set of strings, for keys that arrive in any order and are only occasionally read in
// order. `add` just appends to a pending list. The next ordered read merges the pending keys into
// sorted blocks, so its cost depends on the number of new keys and not on the size of the set. Keys
// are ordered by UTF-16 code unit, which is byte order for latin1 keys.

const maxBlockKeys = 256;

export class SortedKeys {
  /** Non-empty sorted blocks. Every key in a block is less than every key in the next block. */
  #blocks: string[][] = [];
  #pending: string[] = [];
  #size = 0;

  /** Number of keys in the set, including the pending ones. */
  get size(): number {
    return this.#size;
  }

  /** Adds a key. The caller must ensure that it is not already in the set. */
  add(key: string): void {
    this.#pending.push(key);
    this.#size++;
  }

  delete(key: string): void {
    this.sortPending();
    const b = this.#blockOf(key);
    const block = this.#blocks[b];
    if (!block) return;
    const at = lowerBound(block, key);
    if (block[at] !== key) return;
    block.splice(at, 1);
    if (block.length === 0) this.#blocks.splice(b, 1);
    this.#size--;
  }

  /**
   * Returns up to `limit` keys in [start, end), in ascending order. An undefined `end` means no
   * upper bound.
   */
  slice(start: string, end: string | undefined, limit: number): string[] {
    this.sortPending();
    const found: string[] = [];
    let b = this.#blockOf(start);
    let at = b < this.#blocks.length ? lowerBound(this.#blocks[b] as string[], start) : 0;
    for (; b < this.#blocks.length; b++, at = 0) {
      const block = this.#blocks[b] as string[];
      for (; at < block.length; at++) {
        const key = block[at] as string;
        if (found.length >= limit || (end !== undefined && key >= end)) return found;
        found.push(key);
      }
    }
    return found;
  }

  /**
   * Returns up to `limit` keys in [start, end), in descending order. An undefined `end` means no
   * upper bound.
   */
  sliceDescending(start: string, end: string | undefined, limit: number): string[] {
    this.sortPending();
    const found: string[] = [];
    let b = end === undefined ? this.#blocks.length - 1 : this.#blockOf(end);
    if (b >= this.#blocks.length) b = this.#blocks.length - 1;
    for (; b >= 0; b--) {
      const block = this.#blocks[b] as string[];
      let at = (end === undefined ? block.length : lowerBound(block, end)) - 1;
      for (; at >= 0; at--) {
        const key = block[at] as string;
        if (found.length >= limit || key < start) return found;
        found.push(key);
      }
    }
    return found;
  }

  /** Returns the index of the first block whose last key is at least `key`. */
  #blockOf(key: string): number {
    let low = 0;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const block = this.#blocks[middle] as string[];
      if ((block[block.length - 1] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Merges the pending keys into the blocks now. Call it while adding very many keys, so that the
   * next read does not stall.
   */
  sortPending(): void {
    const pending = this.#pending;
    if (pending.length === 0) return;
    this.#pending = [];
    if (pending.length >= maxBlockKeys / 2 && this.#insertRun(pending)) return;
    // Sorting everything again is cheaper than inserting a large batch key by key.
    if (pending.length > 64 && pending.length * 4 > this.#size) this.#rebuild(pending);
    else for (const key of pending) this.#insert(key);
  }

  /**
   * Inserts `run` as whole blocks if it is already sorted and no existing key falls within it.
   * Otherwise returns false.
   */
  #insertRun(run: string[]): boolean {
    for (let i = 1; i < run.length; i++) {
      if ((run[i - 1] as string) > (run[i] as string)) return false;
    }
    let b = this.#blockOf(run[0] as string);
    const block = this.#blocks[b];
    if (block) {
      const at = lowerBound(block, run[0] as string);
      if ((block[at] as string) < (run.at(-1) as string)) return false;
      if (at > 0) this.#blocks.splice(++b, 0, block.splice(at));
    }
    for (let i = 0; i < run.length; i += maxBlockKeys) {
      this.#blocks.splice(b++, 0, run.slice(i, i + maxBlockKeys));
    }
    return true;
  }

  #rebuild(pending: string[]): void {
    const all = this.#blocks.flat();
    for (const key of pending) all.push(key);
    all.sort(ascending);
    const blocks: string[][] = [];
    for (let i = 0; i < all.length; i += maxBlockKeys / 2) {
      blocks.push(all.slice(i, i + maxBlockKeys / 2));
    }
    this.#blocks = blocks;
  }

  #insert(key: string): void {
    const blocks = this.#blocks;
    if (blocks.length === 0) {
      blocks.push([key]);
      return;
    }
    const b = Math.min(this.#blockOf(key), blocks.length - 1);
    const block = blocks[b] as string[];
    const at = lowerBound(block, key);
    if (at === block.length) block.push(key);
    else block.splice(at, 0, key);
    if (block.length > maxBlockKeys) blocks.splice(b + 1, 0, block.splice(maxBlockKeys / 2));
  }
}

/** Returns the index of the first key that is at least `key`. */
export function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Returns the index of the first item for which `isBefore` is false. It must be false for all later
 * items too.
 */
export function partitionPoint<Item>(
  items: readonly Item[],
  isBefore: (item: Item) => boolean,
): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A comparator for Array.sort that puts latin1 keys in byte order. */
export function ascending(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
