// A cache of verified blocks with CLOCK eviction. Blocks are stored in fixed-size slots that are
// allocated on demand and then reused, so the cache never exceeds its limit and creates no garbage.
//
// A slot is identified by a number instead of an object. In a large store, every object
// dereferenced on the way to a block is a CPU cache miss.

import { emptyBytes } from "../../../../base/bytes.ts";
import { maxRegularBlockBytes } from "../format/block.ts";
import { BlockIndex, hashBlock, noSlot } from "./block-index.ts";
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
  readonly #index: BlockIndex;
  /** The hashes of blocks that `admits` has recently turned away. Bit 0 is set after the second miss. */
  readonly #missed: Int32Array;
  #hand = 0;
  /** Scratch buffer for a block that is not cached. */
  #scratch: Buffer = emptyBytes;
  #readAheadBuffer: Buffer = emptyBytes;

  constructor(maxBytes: number) {
    this.#maxSlots = Math.max(1, maxBytes / maxRegularBlockBytes) | 0;
    this.#keys = new Uint32Array(this.#maxSlots);
    this.#referenced = new Uint8Array(this.#maxSlots);
    this.#index = new BlockIndex(this.#maxSlots);
    this.#missed = new Int32Array(this.#maxSlots);
  }

  /** Returns a buffer that starts with the block. The buffer is valid until the next call. */
  get(file: SSTableFile, offset: number, length: number): Buffer {
    if (length > maxRegularBlockBytes) return this.readUncached(file, offset, length);
    return this.#buffers[this.slotOf(file, offset, length)] as Buffer;
  }

  /** Like `get`, but neither looks in the cache nor adds the block to it. */
  readUncached(file: SSTableFile, offset: number, length: number): Buffer {
    this.#scratch = file.readBlock(offset, length, this.#scratch);
    return this.#scratch;
  }

  /** Returns the slot of a block that is not oversized, and reads the block if it is not cached. */
  slotOf(file: SSTableFile, offset: number, length: number): number {
    let slot = this.#index.get(file.id, offset);
    if (slot === noSlot) {
      slot = this.load(file, offset, length, undefined, 0);
      this.#index.add(file.id, offset, slot);
    } else this.touch(slot);
    return slot;
  }

  /**
   * Returns whether a block is cached or was asked about twice recently. An update alone reads a
   * value twice, for the client and for its watchers, and then never again. Other blocks are better
   * read with `readUncached`, which evicts nothing and whose buffer stays in the CPU cache.
   */
  admits(file: SSTableFile, offset: number): boolean {
    if (this.#index.get(file.id, offset) !== noSlot) return true;
    const hash = hashBlock(file.id, offset) | 1;
    const at = (hash >>> 1) % this.#maxSlots;
    if (this.#missed[at] === hash) return true;
    this.#missed[at] = this.#missed[at] === (hash ^ 1) ? hash : hash ^ 1;
    return false;
  }

  /**
   * Reads a block into a slot and returns the slot, for an owner that keeps its own index. The
   * block stays at `startOf(slot)` in `slabOf(slot)` until the cache calls `owner.delete(key)`.
   */
  load(
    file: SSTableFile,
    offset: number,
    length: number,
    owner: SlotIndex | undefined,
    key: number,
  ): number {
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
    if (this.#index.fileIdOf(slot) !== 0) this.#index.delete(slot);
    this.#owners[slot]?.delete(this.#keys[slot] as number);
    this.#owners[slot] = undefined;
    this.#free.push(slot);
  }

  /** Evicts all blocks of `file`, except those that have an owner. */
  forget(file: SSTableFile): void {
    for (let slot = 0; slot < this.#buffers.length; slot++)
      if (this.#index.fileIdOf(slot) === file.id) this.release(slot);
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
