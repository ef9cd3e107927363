// Blocks that were read and checked, in slots of one size that are made as they are needed and then used again: it
// never takes more than its bound, and leaves nothing to the garbage collector. At the bound, a hand goes round and
// takes the first slot that nobody has asked for since it came by last (CLOCK).
// A slot is a number and no object: in a large store, each object on the way to a block is a wait for memory.

import { emptyBytes } from "../../../../base/bytes.ts";
import { maxUsualBlockBytes } from "../format/block.ts";
import type { SortedFile } from "./sstable-file.ts";

/** Remembers in which slots its blocks are, each under a number. */
export interface SlotIndex {
  /** That block has lost its slot. */
  delete(key: number): void;
}

const slabSlotsLog = 7;
const slabSlots = 1 << slabSlotsLog;

export class BlockCache {
  readonly #maxSlots: number;
  readonly #slabs: Buffer[] = [];
  /** These four by slot. */
  readonly #buffers: Buffer[] = [];
  readonly #owners: (SlotIndex | undefined)[] = [];
  readonly #keys: Uint32Array;
  readonly #wasAskedFor: Uint8Array;
  readonly #free: number[] = [];
  /** For `get`: the slots of each file, by offset. */
  readonly #indexes = new Map<SortedFile, Map<number, number>>();
  #hand = 0;
  /** For a block that fits no slot; it is not kept. */
  #large: Buffer = emptyBytes;
  #ahead: Buffer = emptyBytes;

  constructor(maxBytes: number) {
    this.#maxSlots = Math.max(1, Math.floor(maxBytes / maxUsualBlockBytes));
    this.#keys = new Uint32Array(this.#maxSlots);
    this.#wasAskedFor = new Uint8Array(this.#maxSlots);
  }

  /** The block, at the front of a buffer that is valid until the next call. */
  get(file: SortedFile, offset: number, length: number): Buffer {
    if (length > maxUsualBlockBytes) {
      this.#large = file.readBlock(offset, length, this.#large);
      return this.#large;
    }
    const index = this.#indexes.get(file) ?? new Map<number, number>();
    if (index.size === 0) this.#indexes.set(file, index);
    let slot = index.get(offset);
    if (slot === undefined) {
      slot = this.load(file, offset, length, index, offset);
      index.set(offset, slot);
    } else this.touch(slot);
    return this.#buffers[slot] as Buffer;
  }

  /** For an owner that indexes its blocks itself. The block lies in `slabOf(slot)` from `startOf(slot)` on, until the owner is told. */
  load(file: SortedFile, offset: number, length: number, owner: SlotIndex, key: number): number {
    if (this.#free.length === 0) {
      if (this.#buffers.length < this.#maxSlots) this.#grow();
      else this.#evict();
    }
    // Where this throws, the slot stays free.
    file.readBlock(offset, length, this.#buffers[this.#free.at(-1) as number] as Buffer);
    const slot = this.#free.pop() as number;
    this.#owners[slot] = owner;
    this.#keys[slot] = key;
    this.#wasAskedFor[slot] = 0;
    return slot;
  }

  /** Has the kernel fetch these bytes in one piece, as Node has no posix_fadvise. They take no slot. */
  readAhead(file: SortedFile, offset: number, length: number): void {
    if (length > this.#ahead.length) this.#ahead = Buffer.allocUnsafeSlow(length);
    file.readAhead(offset, length, this.#ahead);
  }

  touch(slot: number): void {
    this.#wasAskedFor[slot] = 1;
  }

  slabOf(slot: number): Buffer {
    return this.#slabs[slot >> slabSlotsLog] as Buffer;
  }

  startOf(slot: number): number {
    return (slot & (slabSlots - 1)) * maxUsualBlockBytes;
  }

  /** Its block does not count any more. */
  release(slot: number): void {
    this.#owners[slot]?.delete(this.#keys[slot] as number);
    this.#owners[slot] = undefined;
    this.#free.push(slot);
  }

  /** Releases what `get` has read of it. */
  forget(file: SortedFile): void {
    for (const slot of this.#indexes.get(file)?.values() ?? []) this.release(slot);
    this.#indexes.delete(file);
  }

  #grow(): void {
    const slot = this.#buffers.length;
    const start = this.startOf(slot);
    if (start === 0) {
      const slots = Math.min(slabSlots, this.#maxSlots - slot);
      this.#slabs.push(Buffer.allocUnsafeSlow(slots * maxUsualBlockBytes));
    }
    this.#buffers.push(this.slabOf(slot).subarray(start, start + maxUsualBlockBytes));
    this.#owners.push(undefined);
    this.#free.push(slot);
  }

  #evict(): void {
    for (;;) {
      this.#hand = (this.#hand + 1) % this.#maxSlots;
      if (this.#wasAskedFor[this.#hand] === 0) return this.release(this.#hand);
      this.#wasAskedFor[this.#hand] = 0;
    }
  }
}
