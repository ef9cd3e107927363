// A segment's Bloom filter, as far as its blocks are in the cache. Every put of a new key asks one for each run, so it
// keeps the slots of its blocks in a short list of its own: only the line itself has to come from memory then.

import { blockFrameBytes, blockHeadBytes } from "../format/block.ts";
import { lineBytes, lineMayHold, lineOf, linesFor, linesPerBlock } from "../format/bloom-filter.ts";
import type { Segment } from "../format/version.ts";
import type { BlockCache, SlotIndex } from "./block-cache.ts";
import type { SortedFile } from "./sstable-file.ts";

const noSlot = -1;
const blockBytes = linesPerBlock * lineBytes + blockFrameBytes;
/**
 * Keys fall on all blocks alike. So once a few of a stretch were wanted the rest will be, and a disk gives all of it in the
 * time of a few: after a start with a cold cache, that is most of what replaying the log waits for.
 */
const stretchBlocks = 64;
const missesBeforeReadAhead = 3;

export class SegmentFilter implements SlotIndex {
  /** Means nothing. JavaScript has no prefetch, and a read whose result goes nowhere is optimised away. */
  prefetched = 0;
  readonly segment: Segment;
  readonly #file: SortedFile;
  readonly #cache: BlockCache;
  readonly #offset: number;
  readonly #lines: number;
  readonly #slots: Int32Array;
  /** By stretch. */
  readonly #misses: Int32Array;

  constructor(segment: Segment, file: SortedFile, cache: BlockCache) {
    const { rows, rootOffset, rootBytes } = segment;
    this.segment = segment;
    this.#file = file;
    this.#cache = cache;
    this.#offset = rootOffset + rootBytes;
    this.#lines = linesFor(rows) | 0;
    this.#slots = new Int32Array(Math.ceil(this.#lines / linesPerBlock)).fill(noSlot);
    this.#misses = new Int32Array(Math.ceil(this.#slots.length / stretchBlocks));
  }

  /** False: the key of this hash is not in the segment. Throws a DatabaseDamagedError. */
  mayHold(hash: number): boolean {
    const cache = this.#cache;
    const line = lineOf(hash, this.#lines);
    const block = (line / linesPerBlock) | 0;
    let slot = this.#slots[block] as number;
    if (slot === noSlot) slot = this.#load(block);
    else cache.touch(slot);
    return lineMayHold(cache.slabOf(slot), this.#startOf(line, slot), hash);
  }

  /** Has the processor fetch the line, without waiting for it: so those of all runs come at the same time. */
  prefetch(hash: number): void {
    const line = lineOf(hash, this.#lines);
    const slot = this.#slots[(line / linesPerBlock) | 0] as number;
    if (slot === noSlot) return;
    const slab = this.#cache.slabOf(slot);
    const start = this.#startOf(line, slot);
    // Both ends, since it may lie across two of the processor's lines.
    this.prefetched = (slab[start] as number) | (slab[start + lineBytes - 1] as number);
  }

  delete(block: number): void {
    this.#slots[block] = noSlot;
  }

  /** Gives its slots back to the cache. */
  release(): void {
    for (const slot of this.#slots) if (slot !== noSlot) this.#cache.release(slot);
  }

  #startOf(line: number, slot: number): number {
    return this.#cache.startOf(slot) + blockHeadBytes + (line % linesPerBlock) * lineBytes;
  }

  #load(block: number): number {
    this.#noteMiss((block / stretchBlocks) | 0);
    const offset = this.#offset + block * blockBytes;
    const lines = Math.min(linesPerBlock, this.#lines - block * linesPerBlock);
    const length = lines * lineBytes + blockFrameBytes;
    const slot = this.#cache.load(this.#file, offset, length, this, block);
    this.#slots[block] = slot;
    return slot;
  }

  #noteMiss(stretch: number): void {
    this.#misses[stretch] = (this.#misses[stretch] as number) + 1;
    if (this.#misses[stretch] !== missesBeforeReadAhead) return;
    const first = stretch * stretchBlocks;
    const blocks = Math.min(stretchBlocks, this.#slots.length - first);
    if (blocks > 2 * missesBeforeReadAhead)
      this.#cache.readAhead(this.#file, this.#offset + first * blockBytes, blocks * blockBytes);
  }
}
