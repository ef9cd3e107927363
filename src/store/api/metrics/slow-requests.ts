// Counts and logs slow unary calls with their cause, which it takes from the member's record of
// pauses. It also adds the pauses of the whole process to that record.
//
// A log line costs more than a put, so logging every call of a backlog would lengthen the backlog until
// calls time out. Every call is counted, but only the first few of a period get a line. The others get
// one summary, which names the callers and prefixes with the most time.

import { asBuffer, emptyBytes } from "../../../base/bytes.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import type { MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import type { StatusCode } from "../../../base/status.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import { eventLoopProbe, observeCollections } from "../../../io/runtime/process-pauses.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { ServerCallBase } from "../../../rpc/grpc/server/server-call.ts";
import type { ServerCall } from "../../../rpc/grpc/server-types.ts";
import { firstLevels } from "../../../wire/key-levels.ts";
import { callerOf } from "../../member/admission/caller.ts";
import { type PauseCause, type Pauses, pauseCauses } from "../../member/metrics/pauses.ts";
import { activityOf } from "../activity/call-activity.ts";
import { type SlowCall, SlowSummary } from "./slow-summary.ts";

export interface SlowRequestsDependencies {
  readonly pauses: Pauses;
  readonly clock: Clock;
  readonly log: Logger;
  /** Aborts when the member stops serving. */
  readonly ended: AbortSignal;
}

/** A garbage collection or a late timer is reported only after the call that it has delayed. */
const reportDelayMs = 10;
const lineLimit = { maxLines: 10, periodMs: 10_000 };

export class SlowRequests {
  /** The clock for the gRPC server, which reads it once in each turn of the event loop that has calls. */
  readonly serverClock: Clock;
  readonly #keyLevels: number;
  readonly #dependencies: SlowRequestsDependencies;
  readonly #lines: RateLimitedLogger;
  readonly #summary: SlowSummary;
  /** The number of slow calls, by "cause job". Series start at zero, so that `rate()` sees the first call. */
  readonly #counts = new Map([...pauseCauses, "other"].map((cause) => [`${cause} none`, 0]));

  /** Whole keys can be secrets, so a line shows at most `keyLevels` levels of one. */
  constructor(options: { readonly keyLevels: number }, dependencies: SlowRequestsDependencies) {
    this.#keyLevels = options.keyLevels;
    this.#dependencies = dependencies;
    const { pauses, clock, ended } = dependencies;
    this.#lines = new RateLimitedLogger(lineLimit, clock);
    this.#summary = new SlowSummary(lineLimit.periodMs, dependencies);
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

  readonly report = (call: ServerCall, tookMs: number, code: StatusCode): void => {
    const { pauses, clock, log } = this.#dependencies;
    const endMs = clock.now();
    const wallStartMs = clock.wallNow() - tookMs;
    const remote = call.peer.address;
    clock.setTimer(reportDelayMs, () => {
      const { cause, during, parts } = pauses.explain(endMs - tookMs, endMs);
      const series = `${cause} ${during}`;
      this.#counts.set(series, (this.#counts.get(series) ?? 0) + 1);
      const slow = describe(call, tookMs, cause, this.#keyLevels);
      const isLogged = this.#lines.log((suppressed) =>
        log.named("v3rpc/interceptor").warn("request stats", {
          "start time": new Date(wallStartMs).toISOString(),
          "time spent": formatDuration(tookMs),
          remote,
          user: slow.caller.name,
          library: slow.caller.library,
          prefix: slow.prefix,
          "response type": slow.method,
          "status code": code,
          "request size": slow.receivedBytes,
          "response size": slow.sentBytes,
          cause,
          ...(during !== "none" && { during }),
          pauses: parts.map(([name, ms]) => `${name} ${formatDuration(ms)}`).join(", "),
          ...(suppressed > 0 && { suppressed }),
        }),
      );
      if (!isLogged) this.#summary.add(slow);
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

function describe(call: ServerCall, tookMs: number, cause: string, keyLevels: number): SlowCall {
  const activity = activityOf(call);
  const { receivedBytes = 0, sentBytes = 0 } = call instanceof ServerCallBase ? call : {};
  const caller = activity?.caller ?? callerOf(call.peer, undefined);
  const prefix = asBuffer(firstLevels(activity?.key ?? emptyBytes, keyLevels)).toString();
  return { caller, prefix, method: call.method.path, tookMs, cause, receivedBytes, sentBytes };
}
