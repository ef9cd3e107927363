// The S3-FIFO eviction policy (Yang et al., SOSP 2023).
//
// New entries enter the `small` FIFO queue, which gets a tenth of the capacity. An entry moves to
// the `main` queue if it is accessed often enough in `small`, or is inserted again soon after its
// eviction. In `main`, each access, up to three, earns one reinsertion. An access only increments a
// counter and never moves the entry.

import { hashText } from "../../base/text/hash-text.ts";
import { type CacheEntry, type EvictionPolicy, sizeOf } from "./eviction-policy.ts";
import { GhostQueue } from "./ghost-queue.ts";

interface Slot {
  entry: CacheEntry;
  bytes: number;
  uses: number;
}

const smallShare = 0.1;
const maxUses = 3;
/** Number of accesses in `small` that promote an entry to `main`. */
const usesForMain = 2;

export class S3Fifo implements EvictionPolicy {
  readonly #maxBytes: number;
  readonly #small = new Queue();
  readonly #main = new Queue();
  readonly #ghosts: GhostQueue;
  #evictions = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#ghosts = new GhostQueue(maxBytes);
  }

  get size(): number {
    return this.#small.size + this.#main.size;
  }

  get bytes(): number {
    return this.#small.bytes + this.#main.bytes + this.#ghosts.bytes;
  }

  get evictions(): number {
    return this.#evictions;
  }

  peek(key: string): CacheEntry | undefined {
    return (this.#main.get(key) ?? this.#small.get(key))?.entry;
  }

  use(key: string): CacheEntry | undefined {
    const slot = this.#main.get(key) ?? this.#small.get(key);
    if (slot === undefined) return undefined;
    if (slot.uses < maxUses) slot.uses++;
    return slot.entry;
  }

  set(key: string, entry: CacheEntry): void {
    const bytes = sizeOf(entry, key);
    let queue = this.#main.get(key) === undefined ? this.#small : this.#main;
    const old = queue.get(key);
    if (old !== undefined && this.bytes - old.bytes + bytes <= this.#maxBytes) {
      queue.replace(old, entry, bytes);
      return;
    }
    // Remove the old entry first, so that the eviction loop cannot select it.
    if (old !== undefined) queue.take(key);
    else if (this.#ghosts.take(hashText(key))) queue = this.#main;
    if (bytes > this.#maxBytes - this.#ghosts.bytes) return;
    while (this.bytes + bytes > this.#maxBytes) this.#evictOne();
    queue.add(key, { entry, bytes, uses: old?.uses ?? 0 });
  }

  delete(key: string): void {
    if (this.#main.take(key) === undefined) this.#small.take(key);
  }

  *keys(): Generator<string, void> {
    yield* this.#main.keys();
    yield* this.#small.keys();
  }

  /** Performs one eviction step: it evicts, promotes or reinserts the oldest entry of one queue. */
  #evictOne(): void {
    const isSmall = this.#main.size === 0 || this.#small.bytes > smallShare * this.#maxBytes;
    const [key, slot] = (isSmall ? this.#small : this.#main).takeFirst();
    if (isSmall && slot.uses >= usesForMain) {
      slot.uses = 0;
      this.#main.add(key, slot);
    } else if (!isSmall && slot.uses > 0) {
      slot.uses--;
      this.#main.add(key, slot);
    } else {
      if (isSmall) this.#ghosts.add(hashText(key), slot.bytes);
      this.#evictions++;
    }
  }
}

class Queue {
  readonly #slots = new Map<string, Slot>();
  /**
   * A long-lived iterator over the oldest entries. A fresh iterator would first have to skip all
   * the deleted slots in the Map's table.
   */
  #first = this.#slots.entries();
  #takes = 0;
  bytes = 0;

  get size(): number {
    return this.#slots.size;
  }

  get(key: string): Slot | undefined {
    return this.#slots.get(key);
  }

  /** Appends a slot. The key must not be in the queue. */
  add(key: string, slot: Slot): void {
    this.#slots.set(key, slot);
    this.bytes += slot.bytes;
  }

  /** Replaces a slot's entry without moving it. The slot must belong to this queue. */
  replace(slot: Slot, entry: CacheEntry, bytes: number): void {
    this.bytes += bytes - slot.bytes;
    slot.entry = entry;
    slot.bytes = bytes;
  }

  take(key: string): Slot | undefined {
    const slot = this.#slots.get(key);
    if (slot === undefined) return undefined;
    this.#slots.delete(key);
    // An idle iterator retains every backing table that the Map has had since, including their
    // values. Replace it periodically to release them.
    if (++this.#takes > this.#slots.size) {
      this.#takes = 0;
      this.#first = this.#slots.entries();
    }
    this.bytes -= slot.bytes;
    return slot;
  }

  /** Removes and returns the oldest slot. The queue must not be empty. */
  takeFirst(): [string, Slot] {
    let first = this.#first.next();
    if (first.done) {
      // The iterator was exhausted before more entries were added.
      this.#first = this.#slots.entries();
      first = this.#first.next();
    }
    const [key, slot] = first.value as [string, Slot];
    this.take(key);
    return [key, slot];
  }

  keys(): Iterable<string> {
    return this.#slots.keys();
  }
}
