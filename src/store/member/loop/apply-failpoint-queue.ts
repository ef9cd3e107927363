// Implements the `beforeApplyOneEntryNormal` failpoint, which blocks the state machine while the Raft
// core keeps running. Batches wait here in order. The queue is bounded by the core's limit on
// unapplied entries.

import { failpoints } from "../../../base/failpoint.ts";

export class ApplyFailpointQueue {
  #last: Promise<void> | undefined;

  /**
   * True if new batches must go through this queue, because the failpoint is armed or earlier
   * batches are waiting.
   */
  get isActive(): boolean {
    return failpoints.beforeApplyOneEntryNormal !== undefined || this.#last !== undefined;
  }

  /** Runs `apply` after all earlier batches, once the failpoint releases it. */
  add(apply: () => void): void {
    const task = (this.#last ?? Promise.resolve()).then(async () => {
      await failpoints.beforeApplyOneEntryNormal?.reach();
      if (this.#last === task) this.#last = undefined;
      apply();
    });
    this.#last = task;
  }
}
