// Runs the rounds of `portal backup --every`, and starts the restore tests between them. A test runs
// beside the following rounds, because a late increment may find its history compacted.

import { orAborted } from "../../base/async/abort.ts";
import { errorText } from "../../base/error-text.ts";
import { OperationError, TlsMismatchError } from "../../base/operation-error.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { isDamage } from "./backup-errors.ts";
import type { BackupStatus } from "./backup-metrics.ts";
import type { BackupSeries } from "./backup-series.ts";
import { isS3Url } from "./s3/s3-url.ts";
import type { BackupContext } from "./save-backup.ts";
import { type StorageFlags, Storages } from "./storages.ts";

export interface ScheduleOptions extends StorageFlags {
  readonly folder: string;
  readonly everyMs: number;
  readonly testEveryMs: number | undefined;
  /** True if metrics are served. */
  readonly isMonitored: boolean;
}

/** An unavailable cluster counts as starting for this long, and then as a failure. */
const startupGraceMs = 5 * 60_000;
const startupRetryMs = 2_000;
const lateStartupRetryMs = 30_000;
const testRetryMs = 60 * 60_000;

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  readonly #series: BackupSeries;
  readonly #context: BackupContext;
  readonly #status = { failures: 0, testFailures: 0, testedMs: 0 };
  readonly #startedMs = performance.now();
  #isStarting = true;
  #waitingFor: string | undefined;
  #nextTestMs = 0;
  #testing: Promise<void> | undefined;

  constructor(options: ScheduleOptions, series: BackupSeries, context: BackupContext) {
    this.#options = options;
    this.#series = series;
    this.#context = context;
  }

  get status(): BackupStatus {
    return { ...this.#status, last: this.#series.last, historyGaps: this.#series.historyGaps };
  }

  /** Runs until `signal` aborts. Rejects only with a failure of the first round. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      let waitMs = this.#options.everyMs;
      // Retention could delete the chain that is being tested, so it runs between two tests.
      const isTesting = this.#testing !== undefined;
      try {
        const round = this.#series.update({ skipsRetention: isTesting });
        // A round on S3 may spend minutes on retries, so a signal does not wait for it.
        await (isS3Url(this.#options.folder) ? orAborted(round, signal) : round);
        this.#isStarting = false;
      } catch (error) {
        if (signal.aborted) break;
        waitMs = Math.min(waitMs, this.#onFailure(error));
      }
      if (!isTesting)
        this.#testing = this.#testIfDue(signal).finally(() => (this.#testing = undefined));
      await delay(systemClock, waitMs, signal);
    }
    await this.#testing;
  }

  /** Reports or throws a round's error. Returns the longest time to wait before the next round. */
  #onFailure(error: unknown): number {
    if (!(error instanceof OperationError)) throw error;
    const { isClusterUnavailable, currentFull } = this.#series;
    const isWaiting = this.#isStarting && isClusterUnavailable && currentFull === undefined;
    const isEarly = performance.now() - this.#startedMs < startupGraceMs;
    if (isWaiting && isEarly && !(error instanceof TlsMismatchError)) {
      // Log collectors treat a line with gRPC's prefix as an error, but this wait is normal.
      const reason = error.message.replaceAll("connection error: ", "");
      if (this.#waitingFor !== reason) this.#context.note(`Waiting for the cluster: ${reason}`);
      this.#waitingFor = reason;
      return startupRetryMs;
    }
    // Another failure of the first round is probably a usage error. If earlier backups exist and
    // their age is monitored, exiting would only hide the metric.
    const stays = this.#options.isMonitored && (isWaiting || this.#series.last !== undefined);
    if (this.#isStarting && !stays) throw error;
    this.#isStarting = isWaiting;
    this.#status.failures += 1;
    this.#logFailure("backup", error);
    return isWaiting ? lateStartupRetryMs : Number.POSITIVE_INFINITY;
  }

  async #testIfDue(signal: AbortSignal): Promise<void> {
    const { folder, testEveryMs } = this.#options;
    const chain = this.#series.currentFull;
    const nowMs = performance.now();
    if (testEveryMs === undefined || chain === undefined || nowMs < this.#nextTestMs) return;
    const storages = new Storages(this.#options);
    try {
      const { testRestore } = await import("./restore-test.ts");
      const warn = (message: string) => this.#context.note(`warning: ${message}`);
      const onProgress = () => signal.throwIfAborted();
      const testing = testRestore(storages, { paths: [folder], chain, warn, onProgress });
      const result = await orAborted(testing, signal);
      this.#status.testedMs = Date.now();
      this.#nextTestMs = nowMs + testEveryMs;
      await this.#context.report(result);
    } catch (error) {
      if (signal.aborted) return;
      this.#status.testFailures += 1;
      this.#nextTestMs = nowMs + Math.min(testEveryMs, testRetryMs);
      this.#logFailure("restore test", error);
      if (isDamage(error)) this.#series.startNewChain();
    } finally {
      await storages.close().catch(() => {}); // The next test removes what is left.
    }
  }

  #logFailure(action: string, error: unknown): void {
    const line = `${new Date().toISOString()} ${action} failed: ${errorText(error)}; retrying`;
    this.#context.note(line, error instanceof OperationError ? error.hint : undefined);
  }
}
