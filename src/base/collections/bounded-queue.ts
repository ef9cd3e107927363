// A bounded FIFO queue in a ring buffer. The buffer doubles as needed and never shrinks. A slot is
// cleared when its item is removed, so that the item can be garbage-collected.

import { assert } from "../assert.ts";

export class BoundedQueue<T> {
  readonly #maxItems: number;
  #slots: (T | undefined)[] = new Array(8);
  #head = 0;
  #length = 0;

  constructor(maxItems: number) {
    assert(Number.isInteger(maxItems) && maxItems > 0, "a queue needs a bound of at least 1");
    this.#maxItems = maxItems;
  }

  get length(): number {
    return this.#length;
  }

  get isFull(): boolean {
    return this.#length === this.#maxItems;
  }

  /** Appends an item. Returns false, and changes nothing, if the queue is full. */
  push(item: T): boolean {
    if (this.#length === this.#maxItems) return false;
    if (this.#length === this.#slots.length) this.#grow();
    this.#slots[(this.#head + this.#length) & (this.#slots.length - 1)] = item;
    this.#length++;
    return true;
  }

  /** Removes and returns the oldest item, or returns undefined if the queue is empty. */
  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const item = this.#slots[this.#head];
    this.#slots[this.#head] = undefined;
    this.#head = (this.#head + 1) & (this.#slots.length - 1);
    this.#length--;
    return item;
  }

  /**
   * Returns the item `offset` positions after the oldest without removing it, or undefined if there
   * is none.
   */
  peek(offset = 0): T | undefined {
    if (offset < 0 || offset >= this.#length) return undefined;
    return this.#slots[(this.#head + offset) & (this.#slots.length - 1)];
  }

  clear(): void {
    this.#slots.fill(undefined);
    this.#head = 0;
    this.#length = 0;
  }

  #grow(): void {
    const grown: (T | undefined)[] = new Array(this.#slots.length * 2);
    for (let i = 0; i < this.#length; i++) grown[i] = this.peek(i);
    this.#slots = grown;
    this.#head = 0;
  }
}
