// A cache of verified blocks with CLOCK eviction. Blocks are stored in fixed-size slots that are
// allocated on demand and then reused, so the cache never exceeds its limit and creates no garbage.
//
// A slot is identified by a number instead of an object. In a large store, every object
// dereferenced on the way to a block is a CPU cache miss.

import { emptyBytes } from "../../../../base/bytes.ts";
import { maxRegularBlockBytes } from "../format/block.ts";
import type { SSTableFile } from "./sstable-file.ts";

/** An owner of cache slots, which maps its own numeric keys to the slots that hold its blocks. */
export interface SlotIndex {
  /** Called when the block with this key is evicted. */
  delete(key: number): void;
}

const slabSlotsLog = 7;
const slabSlots = 1 << slabSlotsLog;

export class BlockCache {
  readonly #maxSlots: number;
  readonly #slabs: Buffer[] = [];
  /** This array and the next three are indexed by slot. */
  readonly #buffers: Buffer[] = [];
  readonly #owners: (SlotIndex | undefined)[] = [];
  readonly #keys: Uint32Array;
  readonly #referenced: Uint8Array;
  readonly #free: number[] = [];
  /** The index that `get` uses: for each file, a map from block offset to slot. */
  readonly #indexes = new Map<SSTableFile, Map<number, number>>();
  #hand = 0;
  /** Scratch buffer for a block that is too large for a slot. Such blocks are not cached. */
  #oversizedBuffer: Buffer = emptyBytes;
  #readAheadBuffer: Buffer = emptyBytes;

  constructor(maxBytes: number) {
    this.#maxSlots = Math.max(1, Math.floor(maxBytes / maxRegularBlockBytes));
    this.#keys = new Uint32Array(this.#maxSlots);
    this.#referenced = new Uint8Array(this.#maxSlots);
  }

  /** Returns a buffer that starts with the block. The buffer is valid until the next call. */
  get(file: SSTableFile, offset: number, length: number): Buffer {
    if (length > maxRegularBlockBytes) {
      this.#oversizedBuffer = file.readBlock(offset, length, this.#oversizedBuffer);
      return this.#oversizedBuffer;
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

  /**
   * Reads a block into a slot and returns the slot, for an owner that keeps its own index. The
   * block stays at `startOf(slot)` in `slabOf(slot)` until the cache calls `owner.delete(key)`.
   */
  load(file: SSTableFile, offset: number, length: number, owner: SlotIndex, key: number): number {
    if (this.#free.length === 0) {
      if (this.#buffers.length < this.#maxSlots) this.#grow();
      else this.#evict();
    }
    // If the read throws, the slot stays on the free list.
    file.readBlock(offset, length, this.#buffers[this.#free.at(-1) as number] as Buffer);
    const slot = this.#free.pop() as number;
    this.#owners[slot] = owner;
    this.#keys[slot] = key;
    this.#referenced[slot] = 0;
    return slot;
  }

  /**
   * Loads a range into the kernel's page cache with one read, because Node has no posix_fadvise.
   * The bytes do not occupy a slot.
   */
  readAhead(file: SSTableFile, offset: number, length: number): void {
    if (length > this.#readAheadBuffer.length)
      this.#readAheadBuffer = Buffer.allocUnsafeSlow(length);
    file.readAhead(offset, length, this.#readAheadBuffer);
  }

  touch(slot: number): void {
    this.#referenced[slot] = 1;
  }

  slabOf(slot: number): Buffer {
    return this.#slabs[slot >> slabSlotsLog] as Buffer;
  }

  startOf(slot: number): number {
    return (slot & (slabSlots - 1)) * maxRegularBlockBytes;
  }

  /** Evicts the slot's block and frees the slot. */
  release(slot: number): void {
    this.#owners[slot]?.delete(this.#keys[slot] as number);
    this.#owners[slot] = undefined;
    this.#free.push(slot);
  }

  /** Evicts all blocks of `file` that were loaded through `get`. */
  forget(file: SSTableFile): void {
    for (const slot of this.#indexes.get(file)?.values() ?? []) this.release(slot);
    this.#indexes.delete(file);
  }

  #grow(): void {
    const slot = this.#buffers.length;
    const start = this.startOf(slot);
    if (start === 0) {
      const slots = Math.min(slabSlots, this.#maxSlots - slot);
      this.#slabs.push(Buffer.allocUnsafeSlow(slots * maxRegularBlockBytes));
    }
    this.#buffers.push(this.slabOf(slot).subarray(start, start + maxRegularBlockBytes));
    this.#owners.push(undefined);
    this.#free.push(slot);
  }

  #evict(): void {
    for (;;) {
      this.#hand = (this.#hand + 1) % this.#maxSlots;
      if (this.#referenced[this.#hand] === 0) return this.release(this.#hand);
      this.#referenced[this.#hand] = 0;
    }
  }
}
