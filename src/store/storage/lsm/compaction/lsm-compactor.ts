// Schedules the LSM compactions that compaction-picker.ts selects, and installs their results. They
// merge sorted runs (merge-runner.ts) and never change what a read returns. They are distinct from
// MVCC compaction, etcd's Compact, which deletes old revisions through ordinary commits.
//
// One L0 compaction and two other compactions may run at once, so that a compaction that takes
// minutes does not block the small ones. If runs pile up behind two long compactions, a third one
// may start. A failed compaction changes nothing and is retried with backoff.
//
// On a nearly full disk, `history` is compacted in steps that need little space (see headroom.ts).
//
// Invariant: no run is an input of two compactions at the same time.

import { SerialQueue } from "../../../../base/async/serial-queue.ts";
import type { Logger } from "../../../../base/log/logger.ts";
import { isNoSpace } from "../../../../io/disk/no-space.ts";
import type { Timer } from "../../../../io/time/clock.ts";
import { type TableName, tableNames } from "../../backend.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import { allRuns, garbageOf, type SortedRun, sumOf } from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import { CompactionBudget } from "./compaction-budget.ts";
import {
  applyCompaction,
  countL0Commits,
  creditRatio,
  exceedsGarbageLimit,
  isCleaningDue,
  isL0CompactionDue,
  isWorthFullCompaction,
  l0GarbageOf,
  maxScarceShare,
  type PickerState,
  pickAnyTier,
  pickCompaction,
  pickFullCompactions,
  pickL0Compaction,
  pickStep,
  type TableCompaction,
} from "./compaction-picker.ts";
import { GarbageLedger } from "./garbage-ledger.ts";
import { headroomOf, withFilesFor } from "./headroom.ts";
import { MergeRunner, type MergeRunnerDependencies } from "./merge-runner.ts";
import type { MergeOutput } from "./merge-runs.ts";

export interface LsmCompactorDependencies extends MergeRunnerDependencies {
  readonly logger: Logger;
}

const maxConcurrentCompactions = 2;
/**
 * With more runs than this in one table, compactions are behind and their rate limit is lifted. At
 * three times as many, commits stall.
 */
const maxHealthyRuns = 28;
/** Space is scarce if less than this multiple of the database's size is free. */
const minFreeRatio = 2;
/** Other compactions of `history` leave this multiple of the headroom free. Below it, steps take over. */
const tightRatio = 2;
/** Below this multiple of the headroom, steps remove even sparse garbage. */
const thoroughRatio = 1.5;
/** The smallest target sizes of files, on a small disk and in a small database. */
const minFileBytes = 2 * 1024 * 1024;
const minMergedFileBytes = 4 * minFileBytes;
const minBackoffMs = 500;
const maxBackoffMs = 60_000;

export class LsmCompactor {
  /** The tuning for commits, with a smaller file size if the disk is small. */
  commitTuning: Tuning;
  /** The tuning for compactions, with a smaller file size if the database is small too. */
  #tuning: Tuning;
  readonly #configured: Tuning;
  readonly #dependencies: LsmCompactorDependencies;
  readonly #budget = new CompactionBudget();
  readonly #runner: MergeRunner;
  readonly #stop = new AbortController();
  readonly #busy = new Set<SortedRun>();
  readonly #ledger: GarbageLedger;
  #freeBytes = Number.POSITIVE_INFINITY;
  /**
   * The compactions in progress, except for the L0 compaction. A promise rejects if its compaction
   * fails.
   */
  readonly #compactions = new Set<Promise<void>>();
  #l0Compaction: Promise<void> | undefined;
  readonly #exclusiveWork = new SerialQueue();
  #isExclusive = false;
  /**
   * Set while `compactAll` waits for its L0 compaction. Another one that started directly after it
   * would take its small output, so the full compaction would miss those tombstones and free nothing.
   */
  #isL0Deferred = false;
  /** Whether steps are running in the background, and whether another one is needed. */
  #isStepping = false;
  #isStepDue = false;
  #isDeleting = false;
  #isSpaceScarce = false;
  #isTight = false;
  #wastedSinceSchedule = 0;
  #backoffTimer: Timer | undefined;
  #backoffMs = minBackoffMs;

  constructor(tuning: Tuning, dependencies: LsmCompactorDependencies) {
    this.commitTuning = this.#tuning = this.#configured = tuning;
    this.#ledger = new GarbageLedger(dependencies.versions.current);
    this.#dependencies = dependencies;
    this.#runner = new MergeRunner(dependencies);
  }

  get isRunning(): boolean {
    return this.#busy.size > 0;
  }

  /** Starts any compactions that are due, unless a failure's backoff is still running. */
  maybeSchedule(): void {
    if (this.#backoffTimer === undefined && this.#dependencies.versions.isWritten) this.#startDue();
  }

  noteWaste(table: TableName, rows: number): void {
    this.#ledger.wasted.set(table, (this.#ledger.wasted.get(table) ?? 0) + rows);
    this.#wastedSinceSchedule += rows;
    if (this.#wastedSinceSchedule < this.#tuning.minWastedRows) return;
    this.#wastedSinceSchedule = 0;
    this.maybeSchedule();
  }

  noteLatency(ms: number): void {
    const { clock } = this.#dependencies;
    if (!this.#budget.recordLatency(ms, this.#busy.size > 0, clock.now())) return;
    const limit = this.#debt() > 1 ? Number.POSITIVE_INFINITY : this.#budget.bytesPerSecond;
    this.#runner.limit(limit);
  }

  /**
   * Implements the write stall: resolves when a commit may add another L0 run. Rejects with the
   * error of a compaction that fails in the meantime.
   */
  async whenWritable(): Promise<void> {
    // If no step helps, the commit may still fit, and it may be the one that creates garbage.
    while ((await this.#measure()) < this.headroomBytes() / 2)
      if (!(await this.#step().catch(() => false))) break;
    while (this.#debt() >= 3) {
      this.#startDue();
      if (this.#inProgress.length === 0) return;
      await Promise.race(this.#inProgress);
    }
  }

  headroomBytes(unflushedBytes = 0, freeBytes = this.#freeBytes): number {
    return headroomOf(this.#dependencies.versions.current, this.#tuning, unflushedBytes, freeBytes);
  }

  /** The size of the files that the compactions in progress have written so far. */
  get outputBytes(): number {
    return this.#runner.outputBytes;
  }

  async afterCommit(): Promise<void> {
    this.maybeSchedule();
    await this.#measure();
    if (this.#isTight) await this.#runSteps();
  }

  deferReclaim(): void {
    this.#isDeleting = true;
    this.#ledger.due.clear();
  }

  /**
   * Ends a series of deletes and compacts away the remaining garbage. It does so only if the series
   * produced much garbage, so it costs no more than the compactions that this garbage has already
   * caused. A smaller amount may still start the cleaning of `history`.
   */
  async reclaim(): Promise<void> {
    this.#isDeleting = false;
    const { versions, freeBytes } = this.#dependencies;
    const totalBytes = sumOf(allRuns(versions.current), "bytes");
    this.#isSpaceScarce = (await freeBytes(versions.folder)) < minFreeRatio * totalBytes;
    const state = this.#pickerState();
    const bytes = this.#ledger.newBytes + l0GarbageOf(allRuns(state.version));
    const creditBytes = state.creditBytes + creditRatio * l0GarbageOf(state.version.history);
    const isLarge = isWorthFullCompaction(bytes, state);
    const isOverLimit = exceedsGarbageLimit(garbageOf(allRuns(state.version)), state);
    if (isLarge || isOverLimit || isCleaningDue(state.version.history, { ...state, creditBytes })) {
      // An L0 compaction in progress may not include the last commit, so wait for it and run another.
      // `#onFailed` logs any failures.
      await Promise.allSettled([this.#l0Compaction]);
      await Promise.allSettled([this.#l0Compaction ?? this.#startL0Compaction()]);
      if (isLarge) for (const table of tableNames) this.#ledger.due.add(table);
      this.#ledger.cleanRun = undefined;
      this.maybeSchedule();
    }
    this.#ledger.newBytes = 0;
  }

  /**
   * Compacts each table's current runs into a single run without garbage. If the disk is too
   * full for that, it removes the garbage of `history` in steps.
   */
  async compactAll(signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.#exclusively(async () => {
        await this.#measure();
        this.#isL0Deferred = true;
        await (this.#l0Compaction ?? this.#startL0Compaction());
        this.#isL0Deferred = false;
        await this.#startCompaction(pickFullCompactions(this.#pickerState()), signal);
      });
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      while (await this.#step(true)) signal?.throwIfAborted();
      await this.#exclusively(() => {
        const others = pickFullCompactions(this.#pickerState()).filter(
          (one) => one.table !== "history",
        );
        return this.#startCompaction(others, signal);
      });
    }
  }

  /** Aborts the compactions in progress and waits for them to stop. */
  async close(): Promise<void> {
    this.#stop.abort(new Error("the database is closing"));
    this.#backoffTimer?.cancel();
    await Promise.allSettled(this.#inProgress);
    await this.#dependencies.worker?.close();
  }

  /** Resolves to the free space, and adapts the tunings to it and to the load. */
  async #measure(): Promise<number> {
    const { versions, freeBytes, clock } = this.#dependencies;
    const bytes = await freeBytes(versions.folder);
    this.#freeBytes = bytes;
    const totalBytes = sumOf(allRuns(versions.current), "bytes");
    const tuning = { ...this.#configured, writeBytes: this.#budget.writeBytesAt(clock.now()) };
    this.commitTuning = withFilesFor(tuning, bytes + totalBytes, minFileBytes);
    this.#tuning = withFilesFor(this.commitTuning, totalBytes, minMergedFileBytes);
    this.#isTight = bytes < tightRatio * this.headroomBytes();
    return bytes;
  }

  /** Runs `work` after the compactions in progress. Only L0 compactions can start meanwhile. */
  #exclusively<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#exclusiveWork.run(async () => {
      this.#isExclusive = true;
      try {
        await Promise.allSettled(this.#inProgress);
        return await work();
      } finally {
        this.#isExclusive = this.#isL0Deferred = false;
        this.maybeSchedule();
      }
    });
  }

  /** Runs steps in the background until they free nothing more. `#onFailed` logs a failure. */
  async #runSteps(): Promise<void> {
    this.#isStepDue = true;
    if (this.#isStepping) return;
    this.#isStepping = true;
    while (this.#isStepDue) {
      this.#isStepDue = false;
      if (await this.#step().catch(() => false)) this.#isStepDue = true;
    }
    this.#isStepping = false;
  }

  /** Runs one step. Resolves to true if it has rewritten a part of the base, so that more may follow. */
  #step(isThorough = false): Promise<boolean> {
    return this.#exclusively(async () => {
      const [freeBytes, headroomBytes] = [await this.#measure(), this.headroomBytes()];
      while (this.#l0Compaction) await Promise.allSettled([this.#l0Compaction]);
      const isShort = isThorough || freeBytes < thoroughRatio * headroomBytes;
      const inputs = pickStep(this.#pickerState(), {
        minShare: isShort ? Number.MIN_VALUE : maxScarceShare,
        maxChosenBytes: Math.max(1, (freeBytes - headroomBytes) / 2),
      });
      // A step may use the headroom, and leaves only a little space for the WAL.
      await this.#startL0Compaction(inputs, Math.min(freeBytes / 4, 4 * this.#tuning.smallBytes));
      return this.#ledger.cleanRun === undefined && inputs[0]?.table === "history";
    });
  }

  get #inProgress(): Promise<void>[] {
    return this.#l0Compaction ? [this.#l0Compaction, ...this.#compactions] : [...this.#compactions];
  }

  /**
   * Returns the compaction backlog as a ratio. Compactions are keeping up while it is at most 1,
   * and commits stall at 3.
   */
  #debt(): number {
    const version = this.#dependencies.versions.current;
    const runs = Math.max(...Object.values(version).map(({ length }) => length));
    return Math.max(
      runs / maxHealthyRuns,
      countL0Commits(version) / (2 * this.#tuning.l0CompactionCommits),
    );
  }

  #pickerState(): PickerState {
    return {
      ...this.#ledger,
      version: this.#dependencies.versions.current,
      busy: { has: (run) => this.#busy.has(run) || this.#runner.isDamaged(run) },
      isTight: this.#isTight,
      isDeleting: this.#isDeleting,
      isSpaceScarce: this.#isSpaceScarce,
      tuning: this.#tuning,
    };
  }

  #startDue(): void {
    if (this.#stop.signal.aborted) return;
    const state = this.#pickerState();
    if (this.#l0Compaction === undefined && !this.#isL0Deferred && isL0CompactionDue(state))
      void this.#startL0Compaction();
    const isBehind = this.#debt() > 1;
    // Files that are combined during a series of deletes would soon be rewritten.
    const isUrgent = isBehind || this.#isDeleting;
    const maxCompactions = maxConcurrentCompactions + (isBehind ? 1 : 0);
    while (this.#compactions.size < maxCompactions && !this.#isExclusive) {
      const isExtra = this.#compactions.size === maxConcurrentCompactions;
      const compaction = isExtra ? pickAnyTier(state) : pickCompaction(state);
      if (compaction === undefined) return;
      void this.#startCompaction([{ ...compaction, isUrgent }]);
    }
  }

  #startL0Compaction(
    inputs = pickL0Compaction(this.#pickerState()),
    spareBytes?: number,
  ): Promise<void> {
    this.#l0Compaction = this.#start(inputs, spareBytes, this.#stop.signal, () => {
      this.#l0Compaction = undefined;
    });
    return this.#l0Compaction;
  }

  #startCompaction(compactions: readonly TableCompaction[], signal?: AbortSignal): Promise<void> {
    const combinedSignal = signal
      ? AbortSignal.any([signal, this.#stop.signal])
      : this.#stop.signal;
    const history = compactions.find(({ table }) => table === "history");
    const spareBytes = history && (history.sparing ? 1 : tightRatio) * this.headroomBytes();
    const done: Promise<void> = this.#start(compactions, spareBytes, combinedSignal, () =>
      this.#compactions.delete(done),
    );
    this.#compactions.add(done);
    return done;
  }

  #start(
    compactions: readonly TableCompaction[],
    spareBytes: number | undefined,
    signal: AbortSignal,
    onEnd: () => void,
  ): Promise<void> {
    const runs = compactions.flatMap((compaction) => compaction.runs);
    for (const run of runs) this.#busy.add(run);
    for (const compaction of compactions) this.#ledger.onStarted(compaction);
    const done = this.#run(compactions, spareBytes, signal)
      .catch(async (error: unknown) => {
        if (error instanceof DatabaseDamagedError) await this.#runner.setAside(error, compactions);
        throw error;
      })
      .finally(() => {
        for (const run of runs) this.#busy.delete(run);
        onEnd();
      });
    done.then(
      () => {
        // Reduce the backoff instead of resetting it. A successful L0 compaction does not show that
        // the large compaction that failed would now succeed.
        this.#backoffMs = Math.max(minBackoffMs, this.#backoffMs * 0.75);
        this.maybeSchedule();
      },
      (error: unknown) => signal.aborted || this.#onFailed(error),
    );
    return done;
  }

  async #run(
    inputs: readonly TableCompaction[],
    spareBytes: number | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted();
    if (inputs.length === 0) return;
    const { versions } = this.#dependencies;
    let outputs: MergeOutput[] = [];
    await versions.change(async (number) => {
      const writtenBytes = new Float64Array(new SharedArrayBuffer(8));
      const tuning = this.#tuning;
      const job = { folder: versions.folder, number, inputs, spareBytes, tuning, writtenBytes };
      outputs = await this.#runner.merge(job, signal);
      return (version) =>
        inputs.reduce(
          (next, compaction, at) => applyCompaction(next, compaction, outputs[at] as MergeOutput),
          version,
        );
    });
    for (const [at, input] of inputs.entries())
      this.#ledger.onFinished(input, outputs[at] as MergeOutput, versions.current, this.#tuning);
    // The next step needs the space that this one has freed.
    await versions.removeUnused(this.#isTight);
  }

  #onFailed(error: unknown): void {
    const { clock, logger } = this.#dependencies;
    if (this.#backoffTimer !== undefined) return;
    // Steps need less space, so only their failure is worth a warning.
    if (isNoSpace(error) && !this.#isStepping) void this.#runSteps();
    else if (!(error instanceof DatabaseDamagedError))
      logger.warn("LSM compaction failed and will be retried", { error });
    const retry = () => {
      this.#backoffTimer = undefined;
      this.maybeSchedule();
    };
    this.#backoffTimer = clock.setTimer(this.#backoffMs, retry, { unref: true });
    this.#backoffMs = Math.min(maxBackoffMs, 2 * this.#backoffMs);
  }
}
