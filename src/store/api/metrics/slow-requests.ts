// Counts and logs slow unary calls with their cause, which it takes from the member's record of
// pauses. It also adds the pauses of the whole process to that record.
//
// A log line costs more than a put, so logging every call of a backlog would lengthen the backlog until
// calls time out. Every call is counted, but the lines are rate-limited.

import type { Logger } from "../../../base/log/logger.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import type { MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import type { StatusCode } from "../../../base/status.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import { eventLoopProbe, observeCollections } from "../../../io/runtime/process-pauses.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { ServerCallBase } from "../../../rpc/grpc/server/server-call.ts";
import type { ServerCall } from "../../../rpc/grpc/server-types.ts";
import { type PauseCause, type Pauses, pauseCauses } from "../../member/metrics/pauses.ts";

export interface SlowRequestsDependencies {
  readonly pauses: Pauses;
  readonly clock: Clock;
  readonly log: Logger;
  /** Aborts when the member stops serving. */
  readonly ended: AbortSignal;
}

/** A garbage collection or a late timer is reported only after the call that it has delayed. */
const reportDelayMs = 10;
const lineLimit = { maxLines: 100, periodMs: 1000 };

export class SlowRequests {
  /** The clock for the gRPC server, which reads it once in each turn of the event loop that has calls. */
  readonly serverClock: Clock;
  readonly #dependencies: SlowRequestsDependencies;
  readonly #lines: RateLimitedLogger;
  /** The number of slow calls, by "cause job". Series start at zero, so that `rate()` sees the first call. */
  readonly #counts = new Map([...pauseCauses, "other"].map((cause) => [`${cause} none`, 0]));

  constructor(dependencies: SlowRequestsDependencies) {
    this.#dependencies = dependencies;
    const { pauses, clock, ended } = dependencies;
    this.#lines = new RateLimitedLogger(lineLimit, clock);
    const recorder = (cause: PauseCause) => (startedAgoMs: number, tookMs: number) => {
      const startMs = clock.now() - startedAgoMs;
      pauses.record(cause, startMs, startMs + tookMs);
    };
    observeCollections(recorder("gc"), ended);
    const probe = eventLoopProbe(recorder("event-loop"));
    const now = () => {
      const nowMs = systemClock.now();
      probe(nowMs);
      return nowMs;
    };
    this.serverClock = { ...systemClock, now };
  }

  /** The warning omits the request, because keys and values may be confidential. */
  readonly report = (call: ServerCall, tookMs: number, code: StatusCode): void => {
    const { pauses, clock, log } = this.#dependencies;
    const endMs = clock.now();
    const wallStartMs = clock.wallNow() - tookMs;
    const remote = call.peer.address;
    clock.setTimer(reportDelayMs, () => {
      const { cause, during, parts } = pauses.explain(endMs - tookMs, endMs);
      const series = `${cause} ${during}`;
      this.#counts.set(series, (this.#counts.get(series) ?? 0) + 1);
      this.#lines.log((suppressed) =>
        log.named("v3rpc/interceptor").warn("request stats", {
          "start time": new Date(wallStartMs).toISOString(),
          "time spent": formatDuration(tookMs),
          remote,
          "response type": call.method.path,
          "status code": code,
          ...(call instanceof ServerCallBase && {
            "request size": call.receivedBytes,
            "response size": call.sentBytes,
          }),
          cause,
          ...(during !== "none" && { during }),
          pauses: parts.map(([name, ms]) => `${name} ${formatDuration(ms)}`).join(", "),
          ...(suppressed > 0 && { suppressed }),
        }),
      );
    });
  };

  register(registry: MetricRegistry): void {
    const { pauses } = this.#dependencies;
    registry.labelled(
      "counter",
      "portal_pause_seconds_total",
      "Time in which the member held up requests, by cause. Pauses under 5 ms are not counted.",
      () => pauseCauses.map((cause) => [{ cause }, pauses.totalMs(cause) / 1000]),
    );
    registry.labelled(
      "counter",
      "portal_slow_requests_total",
      "Unary calls that exceeded --warning-unary-request-duration, by cause and by the background job that ran meanwhile.",
      () =>
        Array.from(this.#counts, ([series, count]): Sample => {
          const [cause = "", during = ""] = series.split(" ");
          return [{ cause, during }, count];
        }),
    );
  }
}
