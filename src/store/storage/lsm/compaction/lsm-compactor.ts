// Carries out what merge-plan.ts asks for. A sweep of the fresh runs and two other merges may be under way at once, so
// that a merge of minutes holds up no small one. A merge that fails has changed nothing, and is tried again later.
// Invariant: no run is in two merges.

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
  /** Without one, merges run on this thread, in slices. */
  readonly worker: MergeWorker | undefined;
  readonly onDamage: (error: DatabaseDamagedError) => void;
}

const maxMerges = 2;
/** With more runs in a table, merges are behind and have no budget; with three times as many, commits wait. */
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
  /** Since `reclaim` last had work. */
  #mergedGarbageBytes = 0;
  /** Under way; they reject when they fail. */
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

  /** Begins what is due. */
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

  /** Resolves when there may be one more fresh run; rejects with what keeps merges from making room. */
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

  /** Merges away the last of much garbage. Only of much: so it costs no more than the merges that this has caused anyway. */
  async reclaim(): Promise<void> {
    this.#isDeleting = false;
    const leftBytes = garbageOf(allRuns(this.#dependencies.versions.current));
    if (!isMuchGarbage(this.#mergedGarbageBytes + leftBytes, this.#situation())) return;
    // The sweep under way has not the last commit. Failures are logged where they happen.
    await Promise.allSettled(this.#underWay);
    await Promise.allSettled([this.#sweep ?? this.#beginSweep()]);
    this.#mergedGarbageBytes = 0;
    for (const table of tableNames) this.#due.add(table);
    this.look();
  }

  /** Makes one run without garbage of what each table has now. One call at a time. */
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

  /** Gives up what is under way. */
  async close(): Promise<void> {
    this.#stop.abort(new Error("it is being closed"));
    this.#pause?.cancel();
    await Promise.allSettled(this.#underWay);
    await this.#dependencies.worker?.close();
  }

  get #underWay(): Promise<void>[] {
    return this.#sweep ? [this.#sweep, ...this.#merges] : [...this.#merges];
  }

  /** Up to 1, merges keep up. */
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
        // Not reset: sweeps that succeed say little of the large merge that failed.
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
    logger.warn("files of the database could not be merged; it is tried again", { error });
    const again = () => {
      this.#pause = undefined;
      this.look();
    };
    this.#pause = clock.setTimer(this.#pauseMs, again, { unref: true });
    this.#pauseMs = Math.min(maxPauseMs, 2 * this.#pauseMs);
  }
}
