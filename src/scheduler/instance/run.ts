// The owner of an instance's processes for one life of theirs, from their start, or from where an earlier agent has left
// them, until nobody of them lives: what the founder leaves behind is ended too. Others only say by when that has to be.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import { Backoff } from "../../base/async/backoff.ts";
import type { ExitStatus, Processes } from "../../io/process/processes.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import { ProcessTree, type ProcessTreeDependencies } from "./process-tree.ts";
import type { RunFiles } from "./run-files.ts";
import type { RunRecord } from "./run-record.ts";

export interface RunOptions {
  readonly record: RunRecord;
  /** The instance's. */
  readonly folder: string;
  /** For a record that does not say. */
  readonly stop: WorkerSpec["stop"];
  /** When the founder is our child. Otherwise it is looked for every half second. */
  readonly founderEnded?: Promise<ExitStatus> | undefined;
  /** See InstanceHost. */
  readonly left: AbortSignal;
}

export interface RunDependencies extends ProcessTreeDependencies {
  readonly processes: Processes;
  readonly clock: Clock;
  readonly files: Pick<RunFiles, "readStatus">;
}

/** How the founder ended. */
export interface RunEnd extends ExitStatus {
  /** They were killed because they used more memory than their control group may. */
  readonly isOutOfMemory: boolean;
  /** Nobody had asked it to, and others lived on. */
  readonly hasLeftOthers: boolean;
}

const founderLookMs = 500;
/** Each look reads the table of all processes. */
const endingLooks = { initialMs: 10, maxMs: 500 } as const;

export class Run {
  /** When nobody lives any more; undefined when the agent has left them. Never rejects. */
  readonly ended: Promise<RunEnd | undefined>;
  readonly #options: RunOptions;
  readonly #dependencies: RunDependencies;
  readonly #tree: ProcessTree;
  readonly #wakeup: AutoResetEvent;
  #killAtMs = Number.POSITIVE_INFINITY;
  #isFounderGone = false;

  constructor(options: RunOptions, dependencies: RunDependencies) {
    const { record, folder, stop, founderEnded, left } = options;
    this.#options = options;
    this.#dependencies = dependencies;
    const isChild = founderEnded !== undefined;
    this.#tree = new ProcessTree({ record: { stop, ...record }, folder, isChild }, dependencies);
    this.#wakeup = new AutoResetEvent(dependencies.clock, left);
    void founderEnded?.then(() => {
      this.#isFounderGone = true;
      this.#wakeup.set();
    });
    this.ended = this.#live();
  }

  /** They are asked to end, and killed after `graceMs`. Again: with less time, or no effect. */
  endWithin(graceMs: number): void {
    this.#killAtMs = Math.min(this.#killAtMs, this.#dependencies.clock.now() + graceMs);
    this.#wakeup.set();
  }

  /** Of all that live, since they started. */
  async usage(): Promise<{ readonly cpuMs: number; readonly memoryBytes: number }> {
    const sum = { cpuMs: 0, memoryBytes: 0 };
    for (const { cpuMs, memoryBytes } of await this.#tree.find()) {
      sum.cpuMs += cpuMs;
      sum.memoryBytes += memoryBytes;
    }
    return sum;
  }

  async #live(): Promise<RunEnd | undefined> {
    const { founderEnded, left, stop } = this.#options;
    await this.#untilEnding();
    const isUnasked = this.#killAtMs === Number.POSITIVE_INFINITY;
    if (isUnasked) this.endWithin(stop.timeoutMs);
    const hasLeftOthers = (await this.#endAll()) && isUnasked;
    if (left.aborted) return undefined;
    const end = await (founderEnded ?? this.#dependencies.files.readStatus());
    const { controlGroup } = this.#tree;
    const isOutOfMemory = ((await controlGroup?.outOfMemoryKills()) ?? 0) > 0;
    await controlGroup?.remove();
    return { ...end, isOutOfMemory, hasLeftOthers };
  }

  /** Until the founder has ended, or has to. */
  async #untilEnding(): Promise<void> {
    const { founderEnded, left, record } = this.#options;
    // Here and below: when the machine does not tell, for want of open files perhaps, it is asked again.
    if (!founderEnded) await this.#tree.find().catch(() => undefined);
    while (!this.#isFounderGone && !left.aborted && this.#killAtMs === Number.POSITIVE_INFINITY) {
      if (!founderEnded) {
        const found = await this.#dependencies.processes
          .startTimeOf(record.pid)
          .catch(() => record.startTime);
        if (found !== record.startTime) return;
      }
      await this.#wakeup.wait(founderEnded ? undefined : founderLookMs);
    }
  }

  /** False when there was nobody. */
  async #endAll(): Promise<boolean> {
    const { clock } = this.#dependencies;
    const { left, founderEnded } = this.#options;
    const looks = new Backoff(endingLooks);
    let before = 0;
    while (!left.aborted) {
      const nowMs = clock.now();
      const living = await this.#tree.end(nowMs, this.#killAtMs).catch(() => undefined);
      // A child does not keep this process alive until its end is told: the timer below does.
      if (living === 0 && (!founderEnded || this.#isFounderGone)) break;
      if (living !== undefined && living < before) looks.reset();
      before = living ?? before;
      const dueMs = [this.#tree.lastCallAtMs(this.#killAtMs), this.#killAtMs].find(
        (atMs) => atMs > nowMs,
      );
      const untilDueMs = (dueMs ?? Number.POSITIVE_INFINITY) - clock.now();
      const pauseMs = looks.nextDelayMs();
      if (untilDueMs <= pauseMs) looks.reset();
      await this.#wakeup.wait(Math.max(1, Math.min(pauseMs, untilDueMs)));
    }
    return before > 0;
  }
}
