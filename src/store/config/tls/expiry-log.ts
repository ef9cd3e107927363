// Logs a warning for each certificate that is about to expire. The warning is repeated once a day,
// and whenever the certificate reaches another stage.
//
// The log polls instead of setting a timer for each date. It thereby also notices a reload, a step
// of the system clock and the end of a suspend. A poll compares a few numbers and reads no file.

import type { Logger } from "../../../base/log/logger.ts";
import { type Clock, systemClock, type Timer } from "../../../io/time/clock.ts";
import { realDateNow } from "../../../io/time/real-date.ts";
import {
  type CertificateReport,
  expiryWarning,
  stageOf,
} from "../../../wire/certificate-report.ts";

const checkIntervalMs = 1000;
const repeatMs = 86_400_000;

export class ExpiryLog {
  readonly #inUse: () => readonly CertificateReport[];
  readonly #log: Logger;
  readonly #clock: Clock;
  /** The time of the latest warning, for the certificates that are in use. */
  #warnedAtMs = new Map<string, number>();
  #timer: Timer | undefined;

  /** Logs the first warnings at once. If `inUse` returns no certificate, it is not called again. */
  constructor(
    inUse: () => readonly CertificateReport[],
    log: Logger,
    clock: Clock = { ...systemClock, wallNow: realDateNow },
  ) {
    this.#inUse = inUse;
    this.#log = log;
    this.#clock = clock;
    if (inUse().length > 0) this.#check();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #check(): void {
    const nowMs = this.#clock.wallNow();
    const earlier = this.#warnedAtMs;
    this.#warnedAtMs = new Map();
    for (const report of this.#inUse()) {
      const warning = expiryWarning(report, nowMs);
      if (warning === undefined) continue;
      const { file, subject, notAfterMs } = report;
      // The key omits the flag, so that a file that serves both ports gets one line.
      const key = [file, subject, notAfterMs, stageOf(report, nowMs)].join();
      const lastMs = this.#warnedAtMs.get(key) ?? earlier.get(key);
      const isRecent = lastMs !== undefined && Math.abs(nowMs - lastMs) < repeatMs;
      if (!isRecent) this.#log.warn(warning, { file });
      this.#warnedAtMs.set(key, isRecent ? lastMs : nowMs);
    }
    this.#timer = this.#clock.setTimer(checkIntervalMs, () => this.#check(), { unref: true });
  }
}
