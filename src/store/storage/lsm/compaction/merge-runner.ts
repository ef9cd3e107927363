// Runs the merges of LSM compactions, on the compaction thread or in time slices on the calling one,
// within the rate limit.
//
// A run with a damaged block stays as it is, and the runs on either side are still merged.

import { basename } from "node:path";
import type { Disk } from "../../../../io/disk/disk.ts";
import type { DiskMonitor } from "../../../../io/disk/disk-monitor.ts";
import type { Clock } from "../../../../io/time/clock.ts";
import type { DatabaseDamagedError } from "../../errors.ts";
import { filterBytesFor } from "../format/bloom-filter.ts";
import { type SortedRun, type SSTable, versionOf } from "../format/version.ts";
import type { VersionSet } from "../version-set.ts";
import { Throttle } from "./compaction-budget.ts";
import type { TableCompaction } from "./compaction-picker.ts";
import type { CompactionWorker } from "./compaction-worker.ts";
import {
  bytesToCopy,
  type MergeDependencies,
  type MergeJob,
  type MergeOutput,
  mergeRuns,
} from "./merge-runs.ts";

export interface MergeRunnerDependencies extends Pick<MergeDependencies, "freeBytes"> {
  readonly versions: VersionSet;
  readonly disk: Disk;
  readonly diskMonitor?: DiskMonitor | undefined;
  readonly clock: Clock;
  /** The compaction thread. Without it, compactions run on the calling thread in time slices. */
  readonly worker: CompactionWorker | undefined;
  readonly onDamage: (error: DatabaseDamagedError) => void;
}

export class MergeRunner {
  readonly #dependencies: MergeRunnerDependencies;
  readonly #throttle: Throttle;
  readonly #jobs = new Set<MergeJob>();
  readonly #damaged = new WeakSet<SortedRun>();

  constructor(dependencies: MergeRunnerDependencies) {
    this.#dependencies = dependencies;
    this.#throttle = new Throttle(dependencies.clock);
  }

  /** The size of the files that the merges in progress have written so far. */
  get outputBytes(): number {
    return [...this.#jobs].reduce((sum, { writtenBytes }) => sum + (writtenBytes?.[0] ?? 0), 0);
  }

  /** Limits the rate of the merges on both threads. */
  limit(bytesPerSecond: number): void {
    this.#throttle.limit(bytesPerSecond);
    this.#dependencies.worker?.limit(bytesPerSecond);
  }

  /** Writes the job's output files. The caller must install them in a version. */
  merge(job: MergeJob, signal: AbortSignal): Promise<MergeOutput[]> {
    this.#jobs.add(job);
    return this.#merge(job, signal).finally(() => this.#jobs.delete(job));
  }

  async #merge(job: MergeJob, signal: AbortSignal): Promise<MergeOutput[]> {
    const { worker, disk, diskMonitor, freeBytes } = this.#dependencies;
    const isSmall = bytesToCopy(job) < 4 * job.tuning.smallBytes;
    if (worker && (isSmall ? worker.isRunning : worker.isAvailable)) return worker.run(job, signal);
    await diskMonitor?.whenResponsive();
    return mergeRuns(job, {
      disk,
      freeBytes,
      throttle: async (bytes) => {
        await this.#throttle.wait(bytes, signal);
        await diskMonitor?.whenResponsive();
      },
    });
  }

  /** Returns true for a run that `setAside` has found to be damaged. */
  isDamaged(run: SortedRun): boolean {
    return this.#damaged.has(run);
  }

  /**
   * Keeps the run with the damage out of later compactions. An L0 compaction takes all L0 runs, so
   * the table's inputs also leave L0, unmerged.
   */
  async setAside(error: DatabaseDamagedError, inputs: readonly TableCompaction[]): Promise<void> {
    const { versions, onDamage } = this.#dependencies;
    onDamage(error);
    const isInFile = ({ file }: SSTable) => file === basename(error.file);
    const isHit = (one: SSTable): boolean => {
      const end = one.rootOffset + one.rootBytes + filterBytesFor(one.rows);
      return isInFile(one) && end - one.bytes <= error.offsetBytes && error.offsetBytes < end;
    };
    // A missing or shortened file fails the compaction of all its SSTables, whatever the offset.
    const all = inputs.flatMap(({ runs }) => runs);
    const damaged =
      all.find(({ segments }) => segments.some(isHit)) ??
      all.find(({ segments }) => segments.some(isInFile));
    const runs = inputs.find((input) => input.runs.some((run) => run === damaged))?.runs ?? [];
    const settled = new Map(runs.map((run) => [run, { ...run, isFresh: false }]));
    if (damaged) this.#damaged.add(settled.get(damaged) as SortedRun);
    await versions.change(
      async () => (version) =>
        versionOf((table) => version[table].map((run) => settled.get(run) ?? run)),
    );
  }
}
