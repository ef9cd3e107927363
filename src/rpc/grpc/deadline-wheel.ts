// A timing wheel that serves the deadlines of many calls with one timer. Each slot is a linked
// list, so adding and removing a deadline take constant time. A deadline fires up to one slot late
// and never early. The timer is not rearmed while the wheel is empty.

import { inRootContext } from "../../base/async/call-context.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";

const slotMs = 4;
const slotCount = 512;

/** A pending deadline. The caller keeps the entry in order to remove it later. */
export interface DeadlineEntry {
  readonly deadlineMs: number;
  readonly onDeadline: () => void;
  slot: number;
  previous: DeadlineEntry | undefined;
  next: DeadlineEntry | undefined;
}

export class DeadlineWheel {
  readonly #clock: Clock;
  readonly #slots: (DeadlineEntry | undefined)[] = new Array(slotCount).fill(undefined);
  #count = 0;
  #timer: Timer | undefined;
  /** The tick that the timer is set for. Ticks count slots since the clock's origin. */
  #timerTick = 0;
  /** The last tick that has been processed. */
  #doneTick = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#count;
  }

  add(deadlineMs: number, onDeadline: () => void): DeadlineEntry {
    if (this.#count === 0) this.#doneTick = Math.floor(this.#clock.now() / slotMs) - 1;
    const tick = Math.max(Math.ceil(deadlineMs / slotMs), this.#doneTick + 1);
    const slot = tick % slotCount;
    const next = this.#slots[slot];
    const entry: DeadlineEntry = { deadlineMs, onDeadline, slot, previous: undefined, next };
    if (next !== undefined) next.previous = entry;
    this.#slots[slot] = entry;
    this.#count++;
    const wakeTick = Math.min(tick, this.#doneTick + slotCount);
    if (this.#timer === undefined || wakeTick < this.#timerTick) this.#arm(wakeTick);
    return entry;
  }

  /** Removes an entry. Does nothing if it was already removed. */
  remove(entry: DeadlineEntry): void {
    if (entry.slot < 0) return;
    if (entry.previous !== undefined) entry.previous.next = entry.next;
    else this.#slots[entry.slot] = entry.next;
    if (entry.next !== undefined) entry.next.previous = entry.previous;
    entry.slot = -1;
    entry.previous = entry.next = undefined;
    this.#count--;
  }

  #arm(tick: number): void {
    this.#timer?.cancel();
    this.#timerTick = tick;
    const delayMs = Math.max(0, tick * slotMs - this.#clock.now());
    const onTimer = () => this.#onTimer();
    this.#timer = inRootContext(() => this.#clock.setTimer(delayMs, onTimer, { unref: true }));
  }

  #onTimer(): void {
    this.#timer = undefined;
    const nowMs = this.#clock.now();
    const nowTick = Math.floor(nowMs / slotMs);
    // Even after a long stall, each slot needs to be visited only once.
    const first = Math.max(this.#doneTick + 1, nowTick - slotCount + 1);
    const due: DeadlineEntry[] = [];
    for (let tick = first; tick <= nowTick; tick++) this.#collect(tick % slotCount, nowMs, due);
    this.#doneTick = Math.max(this.#doneTick, nowTick);
    for (const entry of due) entry.onDeadline();
    if (this.#count > 0 && this.#timer === undefined) this.#arm(this.#nextTick());
  }

  #collect(slot: number, nowMs: number, due: DeadlineEntry[]): void {
    let entry = this.#slots[slot];
    while (entry !== undefined) {
      const next: DeadlineEntry | undefined = entry.next;
      if (entry.deadlineMs <= nowMs) {
        this.remove(entry);
        due.push(entry);
      }
      entry = next;
    }
  }

  /**
   * Returns the next tick whose slot has an entry. That entry may be due in a later revolution of
   * the wheel.
   */
  #nextTick(): number {
    for (let tick = this.#doneTick + 1; tick < this.#doneTick + slotCount; tick++) {
      if (this.#slots[tick % slotCount] !== undefined) return tick;
    }
    return this.#doneTick + slotCount;
  }
}
