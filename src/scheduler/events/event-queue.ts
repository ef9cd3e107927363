// What this agent's instances went through, as events for people: those of half a second are written together. When the
// store does not take them they are dropped, and beyond a bound too.

import type { Clock } from "../../io/time/clock.ts";
import { Bell } from "../bell.ts";
import type { EventRecord } from "../model/records.ts";

type Event = Omit<EventRecord, "at">;

const gatherMs = 500;
const maxPending = 200;

export class EventQueue {
  readonly #write: (events: readonly Event[]) => Promise<void>;
  readonly #bell: Bell;
  #pending: Event[] = [];
  #isClosed = false;

  /** `write` never rejects. */
  constructor(write: (events: readonly Event[]) => Promise<void>, clock: Clock) {
    this.#write = write;
    this.#bell = new Bell(clock);
    void this.#run(new Bell(clock));
  }

  note(event: Event): void {
    if (this.#isClosed || this.#pending.length >= maxPending) return;
    this.#pending.push(event);
    this.#bell.ring();
  }

  close(): void {
    this.#isClosed = true;
    this.#bell.ring();
  }

  async #run(pause: Bell): Promise<void> {
    while (!this.#isClosed) {
      await this.#bell.wait();
      await pause.wait(gatherMs);
      if (this.#pending.length > 0) await this.#write(this.#pending.splice(0));
    }
  }
}
