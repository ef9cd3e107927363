// Chooses which cheap calls of a busy connection are counted.
//
// Finding a call's caller and row misses the CPU's caches, which added a tenth to the cost of a get.
// The first calls of a connection in each interval are therefore all counted, so that a quiet caller's
// figures are exact, and the later ones are sampled. The gaps are random, because a client that
// repeats a cycle of calls would otherwise show only one of them.

import type { LoadInterval } from "./load-interval.ts";

const exactCalls = 500;
const sampleWeight = 32;

export class CallSampler {
  #intervalMs = Number.NaN;
  #exactLeft = 0;
  #gapLeft = 0;

  /** Returns the number of calls for which the next one counts, which is mostly 0 on a busy connection. */
  weightIn({ startMs }: LoadInterval): number {
    if (startMs !== this.#intervalMs) {
      this.#intervalMs = startMs;
      this.#exactLeft = exactCalls;
    }
    if (this.#exactLeft > 0) {
      this.#exactLeft--;
      return 1;
    }
    if (this.#gapLeft === 0) this.#gapLeft = 1 + Math.floor(Math.random() * (2 * sampleWeight - 1));
    return --this.#gapLeft === 0 ? sampleWeight : 0;
  }
}
