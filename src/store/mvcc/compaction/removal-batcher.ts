// What the passes of one compaction share: the batch that they fill, and the measure of a step.

import { WriteBatch } from "../../storage/backend.ts";

/** As Steps. A batch that it yields is committed before it goes on. */
export type Work = Generator<WriteBatch | undefined, void, undefined>;

/** Bounds of one step, a fraction of a millisecond each. */
export const maxDropsPerStep = 32;
export const bytesPerStep = 16 * 1024;
/** Many steps share a commit, whose syncs the log's writes have to wait for. */
const stepsPerCommit = 256;
const bytesPerCommit = 4 * 1024 * 1024;

export class Removal {
  batch = new WriteBatch();
  /** Versions taken out of history. */
  dropped = 0;
  readonly #dropsPerStep: number;
  #stepDrops = 0;
  #stepBytes = 0;

  constructor(dropsPerStep: number) {
    this.#dropsPerStep = Math.min(dropsPerStep, maxDropsPerStep);
  }

  /** Counts work that was done. True when that ends the step. */
  spend(drops: number, bytes: number): boolean {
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

  /** What is to be committed, if anything. */
  take(): WriteBatch | undefined {
    const { batch } = this;
    this.batch = new WriteBatch();
    return batch.rows > 0 ? batch : undefined;
  }
}
