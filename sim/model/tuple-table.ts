// A hash set that numbers tuples of 32-bit integers in the order of their insertion. It stores every
// tuple in full, so a hash collision cannot hide a state. It is bounded only by memory.

export class TupleTable {
  readonly #width: number;
  #tuples: Int32Array;
  /** Open addressing with linear probing. A slot holds a tuple's number plus one. */
  #slots = new Int32Array(1024);
  #size = 0;

  constructor(width: number) {
    this.#width = width;
    this.#tuples = new Int32Array((width * this.#slots.length) / 2);
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the number of the tuple, and adds it if it is new. */
  add(tuple: Int32Array): number {
    const width = this.#width;
    const tuples = this.#tuples;
    const slots = this.#slots;
    const mask = slots.length - 1;
    let slot = hashOf(tuple, 0, width) & mask;
    for (let found = slots[slot] as number; found !== 0; found = slots[slot] as number) {
      const start = (found - 1) * width;
      let at = 0;
      while (at < width && tuples[start + at] === tuple[at]) at++;
      if (at === width) return found - 1;
      slot = (slot + 1) & mask;
    }
    const id = this.#size++;
    for (let at = 0; at < width; at++) tuples[id * width + at] = tuple[at] as number;
    slots[slot] = id + 1;
    if (2 * this.#size === slots.length) this.#grow();
    return id;
  }

  read(id: number, target: Int32Array): void {
    const width = this.#width;
    for (let at = 0; at < width; at++) target[at] = this.#tuples[id * width + at] as number;
  }

  #grow(): void {
    const width = this.#width;
    const tuples = new Int32Array(2 * this.#tuples.length);
    tuples.set(this.#tuples);
    const slots = new Int32Array(2 * this.#slots.length);
    const mask = slots.length - 1;
    for (let id = 0; id < this.#size; id++) {
      let slot = hashOf(tuples, id * width, width) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = id + 1;
    }
    this.#tuples = tuples;
    this.#slots = slots;
  }
}

function hashOf(values: Int32Array, start: number, width: number): number {
  let hash = 0;
  for (let at = start; at < start + width; at++) {
    hash = Math.imul(hash ^ (values[at] as number), 0x9e37_79b1);
    hash ^= hash >>> 15;
  }
  return hash;
}
