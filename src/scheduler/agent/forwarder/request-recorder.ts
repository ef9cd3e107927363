// Collects the requests to one site until the agent fetches them, and notices when all of them fail.
//
// The agent may be away or hung for any length of time. The counts then keep growing, but the
// records stop at their limits. Failed requests have a limit of their own, so that a flood of
// other requests cannot hide them.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import {
  latencyBoundsMs,
  maxReportedRequests,
  type RequestReport,
} from "../../shared/model/request-reports.ts";
import { FailureStreak, maxSilenceMs } from "./failure-streak.ts";
import type { Head } from "./message-reader.ts";
import { RequestTrace } from "./request-trace.ts";

export interface RequestRecorderDependencies {
  readonly clock: Clock;
  /** Called when `outage` has changed. */
  readonly onChange: () => void;
}

const minOutageMs = 30_000;

export class RequestRecorder {
  /** See `ListenerRecord.outage`. */
  outage: string | undefined;
  readonly #worker: string;
  readonly #dependencies: RequestRecorderDependencies;
  readonly #streak = new FailureStreak();
  #report: RequestReport | undefined;
  #outageTimer: Timer | undefined;

  constructor(worker: string, dependencies: RequestRecorderDependencies) {
    this.#worker = worker;
    this.#dependencies = dependencies;
  }

  /** The request is recorded when the caller ends the trace. */
  begin(request: Head, visitor: string): RequestTrace {
    return new RequestTrace(request, visitor, this.#dependencies.clock, this.#record);
  }

  /** Returns the requests that have ended since the previous call, if there are any. */
  take(): RequestReport | undefined {
    const report = this.#report;
    this.#report = undefined;
    return report;
  }

  readonly #record = (trace: RequestTrace): void => {
    this.#report ??= emptyReport(this.#worker);
    const report = this.#report;
    report.requests++;
    const count = trace.cause ? ++report.failures : report.requests - report.failures;
    if (count <= maxReportedRequests) report.records.push(trace.toRecord());
    let bucket = 0;
    while (trace.latencyMs > (latencyBoundsMs[bucket] ?? Infinity)) bucket++;
    report.latencies[bucket] = (report.latencies[bucket] ?? 0) + 1;
    if (trace.verdict === "served") this.endOutage();
    if (trace.verdict === "failed") this.#noteFailure(trace);
  };

  #noteFailure({ cause, target }: RequestTrace): void {
    const { clock, onChange } = this.#dependencies;
    if (this.#streak.add(clock.now(), target) < minOutageMs) return;
    this.#outageTimer?.cancel();
    this.#outageTimer = clock.setTimer(maxSilenceMs, () => this.endOutage(), { unref: true });
    // The cause stays as it is, because each change is a write to the store.
    if (this.outage !== undefined) return;
    this.outage = cause;
    onChange();
  }

  /** Forgets the failures so far. */
  endOutage(): void {
    this.#streak.end();
    if (this.outage === undefined) return;
    this.#outageTimer?.cancel();
    this.outage = undefined;
    this.#dependencies.onChange();
  }
}

function emptyReport(worker: string): RequestReport {
  const latencies = new Array<number>(latencyBoundsMs.length + 1).fill(0);
  return { worker, requests: 0, failures: 0, latencies, records: [] };
}
