// Decides when an exited process may restart, with exponential backoff and a limit on restarts
// within a time window.

import { Backoff } from "../../../base/async/backoff.ts";
import type { WorkerSpec } from "./worker-spec.ts";

/** A run that lasts this long, or `maxDelayMs` if that is longer, resets the backoff. */
const stableMs = 10_000;
/** Lower bound of the delay, so that a crash loop cannot monopolize the machine. */
const minDelayMs = 10;
/**
 * Largest fraction of the delay that is added at random, so that processes that exit together do
 * not restart together.
 */
const jitter = 0.25;

export class RestartPolicy {
  readonly #rules: WorkerSpec["restart"];
  readonly #random: () => number;
  /** Times of the restarts within the window, oldest first. */
  #restarts: number[] = [];
  readonly #delays: Backoff;

  /** `random` returns a number in [0, 1). */
  constructor(rules: WorkerSpec["restart"], random: () => number) {
    this.#rules = rules;
    this.#random = random;
    this.#delays = new Backoff({
      initialMs: Math.max(rules.minDelayMs, minDelayMs),
      maxMs: Math.max(rules.maxDelayMs, minDelayMs),
    });
  }

  /**
   * Counts a restart and returns its delay in milliseconds. Returns undefined if the restart limit
   * is reached.
   */
  next(nowMs: number, ranMs: number): number | undefined {
    const { attempts, windowMs, maxDelayMs } = this.#rules;
    this.#restarts = this.#restarts.filter((at) => at > nowMs - windowMs);
    if (this.#restarts.length >= attempts) return undefined;
    this.#restarts.push(nowMs);
    if (ranMs >= Math.max(stableMs, maxDelayMs)) this.#delays.reset();
    return this.#delays.nextDelayMs() * (1 + jitter * this.#random());
  }

  /** Counts the restarts that an earlier supervisor has made, as if they had just happened. */
  resume(nowMs: number, restarts: number): void {
    this.#restarts = Array.from({ length: Math.min(restarts, this.#rules.attempts) }, () => nowMs);
  }

  /** Resets the restart count and the backoff, after a restart that a user requested. */
  reset(): void {
    this.#restarts = [];
    this.#delays.reset();
  }
}

/**
 * Returns the restart settings to enforce. A job's window never ends, because attempts that fail
 * slowly would otherwise never reach the limit. The value is finite so that JSON can carry it.
 */
export function restartRulesOf({ kind, restart }: WorkerSpec): WorkerSpec["restart"] {
  return kind === "job" ? { ...restart, windowMs: Number.MAX_SAFE_INTEGER } : restart;
}
