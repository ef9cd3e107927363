// The last items of something that goes on, for whoever asks afterwards. The oldest makes room for the newest.

import { BoundedQueue } from "../../base/collections/bounded-queue.ts";

export class Recent<Item> {
  readonly #items: BoundedQueue<Item>;
  /** How many there ever were: the number of the next one. */
  #end = 0;

  constructor(maxItems: number) {
    this.#items = new BoundedQueue(maxItems);
  }

  get end(): number {
    return this.#end;
  }

  /** The number of the oldest that is still here. */
  get start(): number {
    return this.#end - this.#items.length;
  }

  push(item: Item): void {
    if (this.#items.isFull) this.#items.shift();
    this.#items.push(item);
    this.#end++;
  }

  /** Undefined when it is gone, or has not come yet. */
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
