// Measures how long commands take to apply, by command type and result. A put takes little longer
// than reading the clock, so the clock is read once per run of consecutive commands of one type.
// Each command in the run is recorded with the mean duration.

import { Counter, exponentialBounds, Histogram } from "../../../base/metrics/instruments.ts";

/** A command that takes longer than this counts as slow. */
const slowMs = 100;

export interface ApplyTimeSeries {
  /** A CommandField, or the field number of another command that an etcd member logged. */
  readonly field: number;
  readonly success: boolean;
  /** Apply durations, in seconds. */
  readonly times: Histogram;
}

export class ApplyTimes {
  readonly slow = new Counter();
  /**
   * Called when a run of commands of one type took longer than `warnMs` in total, and so delayed
   * other writes.
   */
  onSlow: ((field: number, commands: number, totalMs: number) => void) | undefined;
  warnMs = slowMs;
  readonly #kinds = new Map<number, ApplyTimeSeries>();
  /** Command type of the current run, or 0 between runs. */
  #field = 0;
  #isApplying = false;
  #succeeded = 0;
  #refused = 0;
  #startedMs = 0;

  kinds(): Iterable<ApplyTimeSeries> {
    return this.#kinds.values();
  }

  /** Marks the start of a batch of entries. */
  begin(nowMs: number): void {
    this.#field = 0;
    this.#startedMs = nowMs;
  }

  /** Marks the start of a command. A change of command type ends the current run. */
  next(field: number, now: () => number): void {
    this.#isApplying = true;
    if (field === this.#field) return;
    this.end(now());
    this.#field = field;
  }

  /** Records the result of the current command. Entries without a command are not counted. */
  count(success: boolean): void {
    if (!this.#isApplying) return;
    this.#isApplying = false;
    if (success) this.#succeeded++;
    else this.#refused++;
  }

  /** Ends the current run and records its commands in the histograms. */
  end(nowMs: number): void {
    const total = this.#succeeded + this.#refused;
    if (total > 0) {
      const meanMs = (nowMs - this.#startedMs) / total;
      if (this.#succeeded > 0) this.#times(true).observe(meanMs / 1000, this.#succeeded);
      if (this.#refused > 0) this.#times(false).observe(meanMs / 1000, this.#refused);
      if (meanMs > slowMs) this.slow.value += total;
      if (meanMs * total > this.warnMs) this.onSlow?.(this.#field, total, meanMs * total);
    }
    this.#field = 0;
    this.#succeeded = 0;
    this.#refused = 0;
    this.#startedMs = nowMs;
  }

  #times(success: boolean): Histogram {
    const at = this.#field * 2 + (success ? 1 : 0);
    let kind = this.#kinds.get(at);
    if (kind === undefined) {
      const times = new Histogram(exponentialBounds(0.0001, 2, 20));
      kind = { field: this.#field, success, times };
      this.#kinds.set(at, kind);
    }
    return kind.times;
  }
}
