// Schedules and runs the LSM compactions that compaction-picker.ts selects. These merge sorted runs
// and never change what a read returns. They are distinct from MVCC compaction, etcd's Compact,
// which deletes old revisions through ordinary commits.
//
// One L0 compaction and two other compactions may run at once, so that a compaction that takes
// minutes does not block the small ones. A failed compaction changes nothing and is retried with
// backoff.
//
// Invariant: no run is an input of two compactions at the same time.

import type { Logger } from "../../../../base/log/logger.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import { type TableName, tableNames } from "../../backend.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import { allRuns, garbageOf, type Run, type Segment } from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import type { VersionSet } from "../version-set.ts";
import { MergeBudget, Throttle } from "./compaction-budget.ts";
import {
  freshCommitsOf,
  isMuchGarbage,
  isSweepDue,
  planMerge,
  planSweep,
  planWholeTables,
  type Situation,
  type TableMerge,
  withMerged,
} from "./compaction-picker.ts";
import type { MergeWorker } from "./compaction-worker.ts";
import { bytesToCopy, type MergeDependencies, type MergeJob, mergeRuns } from "./merge-runs.ts";

export interface MergerDependencies extends Pick<MergeDependencies, "freeBytes"> {
  readonly versions: VersionSet;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The compaction thread. Without it, compactions run on the calling thread in time slices. */
  readonly worker: MergeWorker | undefined;
  readonly onDamage: (error: DatabaseDamagedError) => void;
}

const maxMerges = 2;
/**
 * With more runs than this in one table, compactions are behind and their rate limit is lifted. At
 * three times as many, commits stall.
 */
const runsInTime = 28;
const minPauseMs = 500;
const maxPauseMs = 60_000;

export class Merger {
  readonly #tuning: Tuning;
  readonly #dependencies: MergerDependencies;
  readonly #budget = new MergeBudget();
  readonly #throttle: Throttle;
  readonly #stop = new AbortController();
  readonly #busy = new Set<Run>();
  readonly #wasted = new Map<TableName, number>();
  readonly #due = new Set<TableName>();
  /** Garbage that full compactions have removed since `reclaim` last had work to do. */
  #mergedGarbageBytes = 0;
  /**
   * The compactions in progress, except for the L0 compaction. A promise rejects if its compaction
   * fails.
   */
  readonly #merges = new Set<Promise<void>>();
  #sweep: Promise<void> | undefined;
  #isMergingAll = false;
  #isDeleting = false;
  #wastedSinceLook = 0;
  #pause: Timer | undefined;
  #pauseMs = minPauseMs;

  constructor(tuning: Tuning, dependencies: MergerDependencies) {
    this.#tuning = tuning;
    this.#dependencies = dependencies;
    this.#throttle = new Throttle(dependencies.clock);
  }

  /** Starts any compactions that are due, unless a failure's backoff is still running. */
  look(): void {
    if (this.#pause === undefined && this.#dependencies.versions.isWritten) this.#beginDue();
  }

  noteWaste(table: TableName, rows: number): void {
    this.#wasted.set(table, (this.#wasted.get(table) ?? 0) + rows);
    this.#wastedSinceLook += rows;
    if (this.#wastedSinceLook < this.#tuning.wastedRows) return;
    this.#wastedSinceLook = 0;
    this.look();
  }

  noteLatency(ms: number): void {
    const { clock, worker } = this.#dependencies;
    if (!this.#budget.note(ms, this.#busy.size > 0, clock.now())) return;
    const limit = this.#debt() > 1 ? Number.POSITIVE_INFINITY : this.#budget.bytesPerSecond;
    this.#throttle.limit(limit);
    worker?.limit(limit);
  }

  /**
   * Implements the write stall: resolves when a commit may add another L0 run. Rejects with the
   * error of a compaction that fails in the meantime.
   */
  async whenRoom(): Promise<void> {
    while (this.#debt() >= 3) {
      this.#beginDue();
      if (this.#underWay.length === 0) return;
      await Promise.race(this.#underWay);
    }
  }

  deferReclaim(): void {
    this.#isDeleting = true;
  }

  /**
   * Ends a series of deletes and compacts away the remaining garbage. It does so only if the series
   * produced much garbage, so it costs no more than the compactions that this garbage has already
   * caused.
   */
  async reclaim(): Promise<void> {
    this.#isDeleting = false;
    const leftBytes = garbageOf(allRuns(this.#dependencies.versions.current));
    if (!isMuchGarbage(this.#mergedGarbageBytes + leftBytes, this.#situation())) return;
    // An L0 compaction in progress may not include the last commit, so wait for it and run another.
    // `#onFailed` logs any failures.
    await Promise.allSettled(this.#underWay);
    await Promise.allSettled([this.#sweep ?? this.#beginSweep()]);
    this.#mergedGarbageBytes = 0;
    for (const table of tableNames) this.#due.add(table);
    this.look();
  }

  /**
   * Compacts each table's current runs into a single run without garbage. Calls must not overlap.
   */
  async mergeAll(signal: AbortSignal | undefined): Promise<void> {
    this.#isMergingAll = true;
    try {
      await Promise.allSettled(this.#underWay);
      await (this.#sweep ?? this.#beginSweep());
      await this.#beginMerge(planWholeTables(this.#situation()), signal);
    } finally {
      this.#isMergingAll = false;
      this.look();
    }
  }

  /** Aborts the compactions in progress and waits for them to stop. */
  async close(): Promise<void> {
    this.#stop.abort(new Error("the database is closing"));
    this.#pause?.cancel();
    await Promise.allSettled(this.#underWay);
    await this.#dependencies.worker?.close();
  }

  get #underWay(): Promise<void>[] {
    return this.#sweep ? [this.#sweep, ...this.#merges] : [...this.#merges];
  }

  /**
   * Returns the compaction backlog as a ratio. Compactions are keeping up while it is at most 1,
   * and commits stall at 3.
   */
  #debt(): number {
    const version = this.#dependencies.versions.current;
    const runs = Math.max(...Object.values(version).map(({ length }) => length));
    return Math.max(runs / runsInTime, freshCommitsOf(version) / (2 * this.#tuning.freshFiles));
  }

  #situation(): Situation {
    const version = this.#dependencies.versions.current;
    return {
      version,
      busy: this.#busy,
      wasted: this.#wasted,
      due: this.#due,
      isDeleting: this.#isDeleting,
      tuning: this.#tuning,
    };
  }

  #beginDue(): void {
    if (this.#stop.signal.aborted) return;
    const situation = this.#situation();
    if (this.#sweep === undefined && isSweepDue(situation)) void this.#beginSweep();
    while (this.#merges.size < maxMerges && !this.#isMergingAll) {
      const merge = planMerge(situation);
      if (merge === undefined) return;
      void this.#beginMerge([merge]);
    }
  }

  #beginSweep(): Promise<void> {
    this.#sweep = this.#begin(planSweep(this.#situation()), this.#stop.signal, () => {
      this.#sweep = undefined;
    });
    return this.#sweep;
  }

  #beginMerge(merges: readonly TableMerge[], signal?: AbortSignal): Promise<void> {
    const either = signal ? AbortSignal.any([signal, this.#stop.signal]) : this.#stop.signal;
    const done: Promise<void> = this.#begin(merges, either, () => this.#merges.delete(done));
    this.#merges.add(done);
    return done;
  }

  #begin(merges: readonly TableMerge[], signal: AbortSignal, onEnd: () => void): Promise<void> {
    const runs = merges.flatMap((merge) => merge.runs);
    for (const run of runs) this.#busy.add(run);
    for (const merge of merges.filter(({ isOldest }) => isOldest)) {
      this.#wasted.delete(merge.table);
      if (!this.#due.delete(merge.table)) this.#mergedGarbageBytes += garbageOf(merge.runs);
    }
    const done = this.#run(merges, signal).finally(() => {
      for (const run of runs) this.#busy.delete(run);
      onEnd();
    });
    done.then(
      () => {
        // Reduce the backoff instead of resetting it. A successful L0 compaction does not show that
        // the large compaction that failed would now succeed.
        this.#pauseMs = Math.max(minPauseMs, this.#pauseMs * 0.75);
        this.look();
      },
      (error: unknown) => signal.aborted || this.#onFailed(error),
    );
    return done;
  }

  async #run(inputs: readonly TableMerge[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (inputs.length === 0) return;
    const { versions } = this.#dependencies;
    await versions.change(async (number) => {
      const outputs = await this.#merge(
        { folder: versions.folder, number, inputs, tuning: this.#tuning },
        signal,
      );
      return (version) =>
        inputs.reduce(
          (next, merge, at) => withMerged(next, merge, outputs[at] as Segment[]),
          version,
        );
    });
    await versions.removeUnused();
  }

  #merge(job: MergeJob, signal: AbortSignal): Promise<Segment[][]> {
    const { worker, disk, freeBytes } = this.#dependencies;
    const isSmall = bytesToCopy(job) < 4 * this.#tuning.smallBytes;
    if (worker && (isSmall ? worker.isRunning : worker.isAvailable)) return worker.run(job, signal);
    return mergeRuns(job, { disk, freeBytes, rest: (bytes) => this.#throttle.rest(bytes, signal) });
  }

  #onFailed(error: unknown): void {
    const { clock, logger, onDamage } = this.#dependencies;
    if (error instanceof DatabaseDamagedError) return onDamage(error);
    if (this.#pause !== undefined) return;
    logger.warn("LSM compaction failed and will be retried", { error });
    const again = () => {
      this.#pause = undefined;
      this.look();
    };
    this.#pause = clock.setTimer(this.#pauseMs, again, { unref: true });
    this.#pauseMs = Math.min(maxPauseMs, 2 * this.#pauseMs);
  }
}
