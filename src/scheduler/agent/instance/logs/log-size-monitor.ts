// Polls the size of an instance's log and rotates it. Polls are frequent while the log grows fast
// and rare while it is idle. A final rotation follows when the instance ends.

import type { Disk } from "../../../../io/disk/disk.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import type { WorkerSpec } from "../../../shared/model/worker-spec.ts";
import type { CollapseRange } from "./collapse-range.ts";
import { LogRotation } from "./log-rotation.ts";

const minPollMs = 1_000;
/** Longest poll interval. A sudden burst of output can exceed the size limit for this long. */
const maxPollMs = 5_000;

export interface LogSizeMonitorDependencies {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly collapseRange: CollapseRange;
  /**
   * The latest rotation or index update in each directory. An instance's successor uses the same
   * directory, and waits for that work to finish.
   */
  readonly rotations: Map<string, Promise<unknown>>;
}

export class LogSizeMonitor {
  readonly #rotation: LogRotation;
  readonly #folder: string;
  readonly #maxBytes: number;
  readonly #dependencies: LogSizeMonitorDependencies;
  readonly #onDiscarded: (bytes: number) => void;
  #timer: Timer | undefined;
  #isRunning = false;
  #last = { atMs: 0, bytes: 0 };

  constructor(
    options: { readonly folder: string; readonly rules: WorkerSpec["logs"] },
    dependencies: LogSizeMonitorDependencies,
    /** Called with the number of log bytes that were discarded because the disk is full. */
    onDiscarded: (bytes: number) => void,
  ) {
    this.#rotation = new LogRotation(options, dependencies);
    this.#folder = options.folder;
    this.#maxBytes = options.rules.maxBytes;
    this.#dependencies = dependencies;
    this.#onDiscarded = onDiscarded;
  }

  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#last = { atMs: this.#dependencies.clock.now(), bytes: 0 };
    this.#schedule(minPollMs);
  }

  /** Stops polling without a final rotation, because the processes may still be writing. */
  stop(): void {
    this.#isRunning = false;
    this.#timer?.cancel();
  }

  /** Stops polling and rotates one last time. Call it after the processes have exited. */
  finish(): void {
    if (!this.#isRunning) return;
    this.stop();
    void this.#rotate();
  }

  #schedule(delayMs: number): void {
    this.#timer = this.#dependencies.clock.setTimer(delayMs, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const bytes = await this.#rotate();
    if (!this.#isRunning) return;
    const atMs = this.#dependencies.clock.now();
    const grownBytes = Math.max(bytes - this.#last.bytes, 0);
    const msPerByte = (atMs - this.#last.atMs) / grownBytes;
    this.#last = { atMs, bytes };
    // Wait half the time that the log needs to reach its limit at the current rate. For an idle log
    // this is Infinity.
    const delayMs = (Math.max(this.#maxBytes - bytes, 0) * msPerByte) / 2 || 0;
    this.#schedule(Math.min(Math.max(delayMs, minPollMs), maxPollMs));
  }

  async #rotate(): Promise<number> {
    // A disk error is not fatal. The next poll retries.
    const bytes = await inTurn(this.#folder, this.#dependencies, () =>
      this.#rotation.rotate(),
    ).catch(() => 0);
    const discardedBytes = this.#rotation.takeDiscardedBytes();
    if (discardedBytes > 0) this.#onDiscarded(discardedBytes);
    return bytes;
  }
}

/** Runs `work` after the earlier changes to the log files in `folder` have finished. */
export async function inTurn<Result>(
  folder: string,
  { rotations }: Pick<LogSizeMonitorDependencies, "rotations">,
  work: () => Promise<Result>,
): Promise<Result> {
  const result = (rotations.get(folder) ?? Promise.resolve()).then(work);
  const settled = result.catch(() => undefined);
  rotations.set(folder, settled);
  await settled;
  if (rotations.get(folder) === settled) rotations.delete(folder);
  return result;
}
