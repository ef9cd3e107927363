// Distributes registry events to watchers. Each watch has its own bounded queue. A watcher that
// falls too far behind gets an error, without affecting the others.

import { Wakeup } from "../../base/async/wakeup.ts";
import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Registry, RegistryEvent } from "./registry.ts";

/** The `service` and `signal` options of `Registry.watch`. */
export type WatchOptions = NonNullable<Parameters<Registry["watch"]>[0]>;

/** Maximum number of events queued per watch. */
const maxEvents = 100_000;

/** Distributes registry events to watches, each of which has a bounded queue. */
export class EventHub {
  readonly #feeds = new Set<EventFeed>();

  /**
   * Returns a feed of all later events. It ends when the signal aborts, the reader stops or the hub
   * closes.
   */
  watch(options: WatchOptions = {}, onEnd?: () => void): EventFeed {
    const feed = new EventFeed(options, () => {
      this.#feeds.delete(feed);
      onEnd?.();
    });
    if (!feed.isOver) this.#feeds.add(feed);
    return feed;
  }

  /** Queues an event for every matching watch. Does nothing for undefined. */
  send(event: RegistryEvent | undefined): void {
    if (event === undefined) return;
    for (const feed of this.#feeds) feed.push(event);
  }

  /** Ends all current watches. */
  close(): void {
    for (const feed of [...this.#feeds]) feed.end();
  }
}

/** The events of one watch. It can be iterated only once. */
export class EventFeed implements AsyncIterableIterator<RegistryEvent, undefined> {
  readonly #options: WatchOptions;
  readonly #onEnd: () => void;
  readonly #events = new BoundedQueue<RegistryEvent>(maxEvents);
  readonly #end = () => this.end();
  readonly #wakeup = new Wakeup();
  #isOver = false;
  #failure: StatusError | undefined;

  constructor(options: WatchOptions, onEnd: () => void) {
    this.#options = options;
    this.#onEnd = onEnd;
    if (options.signal?.aborted) this.#isOver = true;
    else options.signal?.addEventListener("abort", this.#end, { once: true });
  }

  /** True once the feed accepts no more events. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Queues an event of the watched service. A full queue ends the feed with RESOURCE_EXHAUSTED. */
  push(event: RegistryEvent): void {
    const { service } = this.#options;
    if (this.#isOver || (service !== undefined && service !== event.service.name)) return;
    if (this.#events.push(event)) {
      this.#wakeup.wake();
      return;
    }
    const what = `The registry watch was cancelled: its reader is ${maxEvents} events behind`;
    this.end(new StatusError(Status.RESOURCE_EXHAUSTED, `${what}. Read faster, and watch again`));
  }

  /**
   * Ends the feed. The reader still gets the queued events, followed by `failure` if there is one.
   */
  end(failure?: StatusError): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#failure = failure;
    this.#options.signal?.removeEventListener("abort", this.#end);
    this.#onEnd();
    this.#wakeup.wake();
  }

  async next(): Promise<IteratorResult<RegistryEvent, undefined>> {
    for (;;) {
      const value = this.#options.signal?.aborted ? undefined : this.#events.shift();
      if (value !== undefined) return { done: false, value };
      if (this.#isOver) break;
      await this.#wakeup.wait();
    }
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure;
    return { done: true, value: undefined };
  }

  async return(): Promise<IteratorResult<RegistryEvent, undefined>> {
    this.end();
    this.#events.clear();
    return { done: true, value: undefined };
  }

  /** Returns this object, so all loops share one position. */
  [Symbol.asyncIterator](): this {
    return this;
  }
}
