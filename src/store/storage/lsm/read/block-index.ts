// A hash table from a block's file and offset to its cache slot, with chaining. It consists of two
// typed arrays. A Map for each file took a tenth of a random read's time in CPU cache misses.

import { mixBits } from "../../../../base/text/hash-text.ts";

export const noSlot = -1;
/** An entry holds the file's id, the offset and the next slot in the chain. Id 0 means unused. */
const entryFields = 3;

export class BlockIndex {
  readonly #heads: Int32Array;
  readonly #entries: Int32Array;

  constructor(slots: number) {
    this.#heads = new Int32Array(2 ** Math.ceil(Math.log2(slots))).fill(noSlot);
    this.#entries = new Int32Array(slots * entryFields);
  }

  /** Returns the block's slot, or `noSlot`. */
  get(fileId: number, offset: number): number {
    const entries = this.#entries;
    let slot = this.#heads[this.#bucketOf(fileId, offset)] as number;
    for (; slot !== noSlot; slot = entries[slot * entryFields + 2] as number) {
      const at = slot * entryFields;
      if (entries[at + 1] === (offset | 0) && entries[at] === fileId) break;
    }
    return slot;
  }

  add(fileId: number, offset: number, slot: number): void {
    const bucket = this.#bucketOf(fileId, offset);
    const at = slot * entryFields;
    this.#entries[at] = fileId;
    this.#entries[at + 1] = offset;
    this.#entries[at + 2] = this.#heads[bucket] as number;
    this.#heads[bucket] = slot;
  }

  /** Returns the id of the file whose block is in `slot`, or 0 if the slot is not in the table. */
  fileIdOf(slot: number): number {
    return this.#entries[slot * entryFields] as number;
  }

  /** Removes a slot that is in the table. */
  delete(slot: number): void {
    const entries = this.#entries;
    const at = slot * entryFields;
    const bucket = this.#bucketOf(entries[at] as number, entries[at + 1] as number);
    const next = entries[at + 2] as number;
    entries[at] = 0;
    let before = this.#heads[bucket] as number;
    if (before === slot) this.#heads[bucket] = next;
    else {
      while (entries[before * entryFields + 2] !== slot)
        before = entries[before * entryFields + 2] as number;
      entries[before * entryFields + 2] = next;
    }
  }

  #bucketOf(fileId: number, offset: number): number {
    return hashBlock(fileId, offset) & (this.#heads.length - 1);
  }
}

export function hashBlock(fileId: number, offset: number): number {
  return mixBits(offset ^ Math.imul(fileId, 0x9e3779b9)) | 0;
}
