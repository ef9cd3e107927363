// Keeps the time index of a log up to date (see log-times.ts). It sleeps until the log changes, so
// an idle log costs no CPU time.

import { join } from "node:path";
import { AutoResetEvent } from "../../../../base/async/wakeup.ts";
import { TokenBucket } from "../../../../base/limits/token-bucket.ts";
import { delay } from "../../../../io/time/delay.ts";
import { logFileName } from "./log-files.ts";
import { LogReader } from "./log-reader.ts";
import { inTurn, type LogSizeMonitorDependencies } from "./log-size-monitor.ts";
import { LogTimes } from "./log-times.ts";

export interface LogIndexerDependencies extends LogSizeMonitorDependencies {
  /** The indexers of this agent that are pausing after a change. */
  readonly busyIndexers: Set<LogIndexer>;
}

/** A log that changes continuously gets this many marks per second, after a burst. */
const marksPerSecond = 20;
const burstMarks = 100;
/** The pause after a mark, for each busy log. It limits an agent to 250 marks per second. */
const minPauseMs = 4;
/** Interval of the polls that replace notifications, for example at the limit of inotify watches. */
const pollMs = 250;

export class LogIndexer {
  readonly #folder: string;
  readonly #dependencies: LogIndexerDependencies;
  readonly #times: LogTimes;
  readonly #reader: LogReader;
  #stop: AbortController | undefined;

  constructor(folder: string, dependencies: LogIndexerDependencies) {
    this.#folder = folder;
    this.#dependencies = dependencies;
    this.#times = new LogTimes(folder, dependencies.disk);
    this.#reader = new LogReader({ folder, lines: 0, follow: false }, dependencies);
  }

  /** Call it once the log file exists. It does nothing on a disk without modification times. */
  start(): void {
    if (this.#stop || !this.#dependencies.disk.modifiedAt) return;
    this.#stop = new AbortController();
    void this.#run(this.#stop.signal);
  }

  stop(): void {
    this.#stop?.abort();
    this.#stop = undefined;
  }

  /** Marks the log's current end. Never rejects, because the next mark covers a missing one. */
  async update(): Promise<void> {
    if (!this.#dependencies.disk.modifiedAt) return;
    const record = async () => this.#times.record(await this.#reader.findCurrentFile());
    await inTurn(this.#folder, this.#dependencies, record).catch(() => undefined);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { disk, clock, busyIndexers } = this.#dependencies;
    const budget = new TokenBucket(marksPerSecond, burstMarks, clock.now());
    while (!signal.aborted) {
      // Watch before reading the size, so that no write is missed.
      const changed = new AutoResetEvent(clock, signal);
      const unwatch = disk.watchOnce?.(join(this.#folder, logFileName), () => changed.set());
      await this.update();
      const readMs = clock.now();
      await changed.wait(unwatch ? undefined : pollMs);
      unwatch?.();
      const isBurst = budget.has(1, clock.now());
      if (isBurst) budget.take(1);
      busyIndexers.add(this);
      const pauseMs = Math.max(
        minPauseMs * busyIndexers.size,
        isBurst ? 0 : 1_000 / marksPerSecond,
      );
      const leftMs = readMs + pauseMs - clock.now();
      if (leftMs > 0) await delay(clock, leftMs, signal);
      busyIndexers.delete(this);
    }
  }
}
