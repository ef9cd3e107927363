// A ring buffer of the most recent items, addressed by sequence number.

import { BoundedQueue } from "../../base/collections/bounded-queue.ts";

export class RingBuffer<Item> {
  readonly #items: BoundedQueue<Item>;
  /** Total number of items pushed, which is the next item's sequence number. */
  #end = 0;

  constructor(maxItems: number) {
    this.#items = new BoundedQueue(maxItems);
  }

  get end(): number {
    return this.#end;
  }

  /** The sequence number of the oldest retained item. */
  get start(): number {
    return this.#end - this.#items.length;
  }

  push(item: Item): void {
    if (this.#items.isFull) this.#items.shift();
    this.#items.push(item);
    this.#end++;
  }

  /**
   * Returns the item with this sequence number, or undefined if it was evicted or does not exist
   * yet.
   */
  at(number: number): Item | undefined {
    return this.#items.peek(number - this.start);
  }

  last(count: number): Item[] {
    const items: Item[] = [];
    for (let at = Math.max(this.start, this.#end - count); at < this.#end; at++) {
      items.push(this.at(at) as Item);
    }
    return items;
  }
}
