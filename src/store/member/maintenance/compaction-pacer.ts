// Runs the steps of compactions at the rate that is set. On a busy member timers come late; the steps that are due by
// then are made up for, in a third of the time at most, or history would grow faster than it is compacted.

import { Backoff } from "../../../base/async/backoff.ts";
import { maxDropsPerStep } from "../../mvcc/compaction/removal-batcher.ts";
import { unlessDamaged } from "../../storage/errors.ts";
import type { ReplicaDependencies, ReplicaOptions } from "../replica-options.ts";
import { CompactionNote } from "./compaction-reporter.ts";

type PacerOptions = Pick<ReplicaOptions, "compactionSleepMs" | "compactionBatchLimit">;
type PacerDependencies = Pick<ReplicaDependencies, "store" | "clock" | "logger" | "metrics">;

const maxSliceMs = 5;
const maxSliceSteps = 128;
/** Timers are no finer: a rest of this length does not say that the member is busy. */
const timerMs = 1;

export class CompactionPacer {
  isUnderWay = false;
  readonly #parts: PacerDependencies;
  readonly #pauseMs: number;
  readonly #backoff = new Backoff({ initialMs: 100, maxMs: 10_000 });
  readonly #waiters: (() => void)[] = [];
  #isStopped = false;
  #seenRevision = 0;

  constructor(options: PacerOptions, parts: PacerDependencies) {
    const { compactionSleepMs, compactionBatchLimit = maxDropsPerStep } = options;
    // The pause is meant for a whole batch: each of its steps gets a share.
    this.#pauseMs = compactionSleepMs * Math.min(1, maxDropsPerStep / compactionBatchLimit);
    this.#parts = parts;
  }

  /** Works until the store has nothing left to compact. */
  begin(): void {
    if (this.isUnderWay) return;
    this.isUnderWay = true;
    this.#backoff.reset();
    const { store, clock, logger, metrics } = this.#parts;
    const note = new CompactionNote(store, clock, logger, metrics);
    setImmediate(() => unlessDamaged(() => this.#work(note, 0)));
  }

  /** While it `isUnderWay`. */
  whenDone(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  stop(): void {
    this.#isStopped = true;
  }

  #work(note: CompactionNote, restedMs: number): void {
    const { store, clock, logger } = this.#parts;
    const error = store.takeCompactionFailure();
    if (this.#isStopped || (error === undefined && !this.#slice(note, restedMs))) {
      this.isUnderWay = false;
      for (const done of this.#waiters.splice(0)) done();
      return;
    }
    if (error)
      logger
        .named("mvcc/compaction")
        .warn("a compaction could not be written; it is tried again", { error });
    const endedMs = clock.now();
    const again = () => unlessDamaged(() => this.#work(note, clock.now() - endedMs));
    clock.setTimer(error ? this.#backoff.nextDelayMs() : this.#pauseMs, again, { unref: true });
  }

  /** A write meets a slice twice, before the log and after it. So beside writes it is shorter, until compactions queue up. */
  #sliceMsAfter(restedMs: number): number {
    const { currentRevision, pendingCompactions } = this.#parts.store;
    const givesWay = currentRevision !== this.#seenRevision && pendingCompactions <= 1;
    this.#seenRevision = currentRevision;
    return Math.min(maxSliceMs, (givesWay ? restedMs - timerMs : restedMs) / 2);
  }

  /** False when nothing is left to do. */
  #slice(note: CompactionNote, restedMs: number): boolean {
    const { store, clock, metrics } = this.#parts;
    const startedMs = clock.now();
    const endMs = startedMs + this.#sliceMsAfter(restedMs);
    let due = Math.min(maxSliceSteps, Math.round(restedMs / this.#pauseMs));
    let hasMore: boolean;
    do hasMore = store.compactionStep();
    while (hasMore && --due > 0 && clock.now() < endMs);
    note.afterStep();
    metrics.compactionPauseMs.observe(clock.now() - startedMs);
    return hasMore;
  }
}
