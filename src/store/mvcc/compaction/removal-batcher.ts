// Accumulates the writes of an MVCC compaction's passes into batches, and decides where a step and
// a batch end.

import { WriteBatch } from "../../storage/backend.ts";

/**
 * Like Steps, but it may yield a batch, which the caller must commit before resuming the generator.
 */
export type Work<Result = void> = Generator<WriteBatch | undefined, Result, undefined>;

/** Limits on one step, which keep it to a fraction of a millisecond. */
export const maxDropsPerStep = 32;
const bytesPerStep = 16 * 1024;
/** Many steps share one commit, because WAL writes have to wait behind each commit's syncs. */
const stepsPerCommit = 256;
const bytesPerCommit = 4 * 1024 * 1024;

export class RemovalBatcher {
  batch = new WriteBatch();
  /** Number of versions removed from history. */
  dropped = 0;
  readonly #dropsPerStep: number;
  #stepDrops = 0;
  #stepBytes = 0;

  constructor(dropsPerStep: number) {
    this.#dropsPerStep = Math.min(dropsPerStep, maxDropsPerStep);
  }

  /** Charges work to the current step. Returns true if the step is now over. */
  charge(drops: number, bytes: number): boolean {
    this.#stepDrops += drops;
    this.#stepBytes += bytes;
    if (this.#stepDrops < this.#dropsPerStep && this.#stepBytes < bytesPerStep) return false;
    this.#stepDrops = this.#stepBytes = 0;
    return true;
  }

  get isFull(): boolean {
    const { rows, bytes } = this.batch;
    return rows >= stepsPerCommit * this.#dropsPerStep || bytes >= bytesPerCommit;
  }

  /** Returns the accumulated batch, or undefined if it is empty, and starts a new one. */
  take(): WriteBatch | undefined {
    const { batch } = this;
    this.batch = new WriteBatch();
    return batch.rows > 0 ? batch : undefined;
  }
}
