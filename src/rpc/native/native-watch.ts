// The async iterator of one watch, for a single consumer. It buffers unread events and applies
// backpressure when there are too many.

import { Wakeup } from "../../base/async/wakeup.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Event, WatchEvent } from "../../wire/generated/portal.ts";

export interface NativeWatchDependencies {
  /** Called with true to pause reading from the server, and with false to resume. */
  onFull(isFull: boolean): void;
  cancel(): Promise<void>;
}

const maxWaitingEvents = 10_000;

export class NativeWatch implements AsyncIterableIterator<Event> {
  readonly #dependencies: NativeWatchDependencies;
  #events: Event[] = [];
  #at = 0;
  #isFull = false;
  #hasEnded = false;
  #failure: Error | undefined;
  readonly #changed = new Wakeup();

  /** @internal */
  constructor(dependencies: NativeWatchDependencies) {
    this.#dependencies = dependencies;
  }

  /** @internal Adds a batch of events from the server. */
  push(event: WatchEvent): void {
    if (this.#hasEnded) return;
    for (const one of event.events) this.#events.push(one);
    if (event.canceled) {
      const { compactRevision, cancelReason } = event;
      const text =
        compactRevision > 0
          ? `the revisions before ${compactRevision} are compacted: restart the watch from that revision`
          : cancelReason || "the server has ended the watch";
      this.end(new StatusError(compactRevision > 0 ? Status.OUT_OF_RANGE : Status.CANCELLED, text));
    } else if (!this.#isFull && this.#events.length - this.#at > maxWaitingEvents) {
      this.#isFull = true;
      this.#dependencies.onFull(true);
    }
    this.#changed.wake();
  }

  /**
   * @internal Ends the watch. The iterator yields the buffered events, and then finishes or throws
   * `failure`.
   */
  end(failure: Error | undefined): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#failure = failure;
    this.#resume();
    this.#changed.wake();
  }

  async next(): Promise<IteratorResult<Event, undefined>> {
    while (this.#at === this.#events.length) {
      this.#events = [];
      this.#at = 0;
      if (this.#hasEnded) {
        if (this.#failure === undefined) return { done: true, value: undefined };
        throw this.#failure;
      }
      this.#resume();
      await this.#changed.wait();
    }
    return { done: false, value: this.#events[this.#at++] as Event };
  }

  async return(): Promise<IteratorResult<Event, undefined>> {
    this.end(undefined);
    this.#events = [];
    this.#at = 0;
    await this.#dependencies.cancel();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #resume(): void {
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#dependencies.onFull(false);
  }
}
