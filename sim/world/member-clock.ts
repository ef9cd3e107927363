// The clock of a simulated process. It follows simulated time with a per-machine offset, and the
// nemesis can make its wall clock jump. Timers do not fire while the process is paused or after it
// has exited.

import type { Clock, Timer } from "../../src/io/time/clock.ts";
import type { EventQueue } from "./event-queue.ts";
import type { ProcessLife } from "./process-life.ts";

const wallStartMs = 1_700_000_000_000;

/** The clock state that belongs to the machine and survives a process restart. */
export interface MachineTime {
  /** Offset of the monotonic clock from simulated time. */
  readonly offsetMs: number;
  wallOffsetMs: number;
}

export class MemberClock implements Clock {
  readonly #queue: EventQueue;
  readonly #life: ProcessLife;
  readonly #time: MachineTime;

  constructor(queue: EventQueue, life: ProcessLife, time: MachineTime) {
    this.#queue = queue;
    this.#life = life;
    this.#time = time;
  }

  now(): number {
    return this.#queue.nowMs + this.#time.offsetMs;
  }

  wallNow(): number {
    return wallStartMs + this.#queue.nowMs + this.#time.wallOffsetMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    let isCancelled = false;
    const event = this.#queue.schedule(delayMs, () =>
      // A timer that is held during a pause can still be cancelled before it runs.
      this.#life.deliver(() => {
        if (!isCancelled) callback();
      }),
    );
    return {
      cancel: () => {
        isCancelled = true;
        event.cancel();
      },
    };
  }
}
