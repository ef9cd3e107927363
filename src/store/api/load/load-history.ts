// Keeps the load of the last minute as a series of intervals. It has no timer, so an idle member does
// no work: the first call after the end of an interval begins the next one.

import { LoadInterval } from "./load-interval.ts";
import type { LoadRow } from "./load-row.ts";

const intervalMs = 5000;
const maxWindowMs = 60_000;

export class LoadHistory {
  readonly #startMs: number;
  #current: LoadInterval;
  #intervals: LoadInterval[];

  constructor(nowMs: number) {
    this.#startMs = nowMs;
    this.#current = new LoadInterval(nowMs);
    this.#intervals = [this.#current];
  }

  /** Returns the interval that contains `nowMs`, and closes the previous one. */
  at(nowMs: number): LoadInterval {
    if (nowMs - this.#current.startMs >= intervalMs) this.#advance(nowMs);
    return this.#current;
  }

  /** Returns the rows of all intervals that overlap the last `windowMs`, and the time they cover. */
  recent(nowMs: number, windowMs: number): { rows: LoadRow[]; coveredMs: number } {
    const fromMs = this.#intervalStart(nowMs - Math.min(windowMs, maxWindowMs));
    return { rows: this.#since(fromMs).flatMap(({ rows }) => rows), coveredMs: nowMs - fromMs };
  }

  #advance(nowMs: number): void {
    this.#current.close();
    this.#current = new LoadInterval(this.#intervalStart(nowMs));
    this.#intervals = [...this.#since(this.#intervalStart(nowMs - maxWindowMs)), this.#current];
  }

  #since(fromMs: number): LoadInterval[] {
    return this.#intervals.filter(({ startMs }) => startMs >= fromMs);
  }

  #intervalStart(atMs: number): number {
    const intervals = Math.floor(Math.max(0, atMs - this.#startMs) / intervalMs);
    return this.#startMs + intervals * intervalMs;
  }
}
