// Batches the events of an agent's instances, and writes them every 500 ms. Events are dropped if
// the write fails or the queue is full.

import { AutoResetEvent } from "../../base/async/wakeup.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { EventRecord } from "../shared/model/records.ts";

type Event = Omit<EventRecord, "at">;

const batchDelayMs = 500;
const maxPending = 200;

export class EventQueue {
  readonly #write: (events: readonly Event[]) => Promise<void>;
  readonly #wakeup: AutoResetEvent;
  #pending: Event[] = [];
  #isClosed = false;

  /** `write` must never reject. */
  constructor(write: (events: readonly Event[]) => Promise<void>, clock: Clock) {
    this.#write = write;
    this.#wakeup = new AutoResetEvent(clock);
    void this.#run(new AutoResetEvent(clock));
  }

  add(event: Event): void {
    if (this.#isClosed || this.#pending.length >= maxPending) return;
    this.#pending.push(event);
    this.#wakeup.set();
  }

  close(): void {
    this.#isClosed = true;
    this.#wakeup.set();
  }

  async #run(pause: AutoResetEvent): Promise<void> {
    while (!this.#isClosed) {
      await this.#wakeup.wait();
      await pause.wait(batchDelayMs);
      if (this.#pending.length > 0) await this.#write(this.#pending.splice(0));
    }
  }
}
