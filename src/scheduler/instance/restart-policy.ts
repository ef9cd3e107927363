// When something that has ended may start again: later each time, and not too often.

import { Backoff } from "../../base/async/backoff.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";

/** What runs for so long, or for the longest delay if that is more, has started well: delays begin anew. */
const stableMs = 10_000;
/** Also a rule without delay leaves the machine time for others. */
const delayMinMs = 10;
/** What chance may add, of the delay: many that ended together do not start together. */
const CHANCE = 0.25;

export class RestartPolicy {
  readonly #rules: WorkerSpec["restart"];
  readonly #random: () => number;
  /** When the restarts within the window were, oldest first. */
  #restarts: number[] = [];
  readonly #delays: Backoff;

  /** `random`: a number in [0, 1). */
  constructor(rules: WorkerSpec["restart"], random: () => number) {
    this.#rules = rules;
    this.#random = random;
    this.#delays = new Backoff({
      initialMs: Math.max(rules.minDelayMs, delayMinMs),
      maxMs: Math.max(rules.maxDelayMs, delayMinMs),
    });
  }

  /** Milliseconds until it may start again; undefined when it has been started too often. */
  next(nowMs: number, ranMs: number): number | undefined {
    const { attempts, windowMs, maxDelayMs } = this.#rules;
    this.#restarts = this.#restarts.filter((at) => at > nowMs - windowMs);
    if (this.#restarts.length >= attempts) return undefined;
    this.#restarts.push(nowMs);
    if (ranMs >= Math.max(stableMs, maxDelayMs)) this.#delays.reset();
    return this.#delays.nextDelayMs() * (1 + CHANCE * this.#random());
  }

  /** Somebody has looked after it: everything counts anew. */
  reset(): void {
    this.#restarts = [];
    this.#delays.reset();
  }
}
