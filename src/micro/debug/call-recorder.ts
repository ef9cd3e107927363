// Counts incoming calls and messages, and keeps a span for each of the most recent ones.

import { parseTraceParent } from "../../base/text/trace-parent.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { Call } from "../call/call.ts";
import { codeNameOf, type Middleware, untilEnded } from "../call/middleware.ts";
import type { DebugSpan } from "./debug-contract.ts";
import { RingBuffer } from "./ring-buffer.ts";

/** Monitoring calls are not recorded, because they would clutter the results. */
const unrecorded: ReadonlySet<string> = new Set(["debug", "grpc.health.v1.Health"]);

export class CallRecorder {
  requests = 0;
  errors = 0;
  running = 0;
  readonly spans: RingBuffer<DebugSpan>;
  readonly #clock: Clock;

  constructor(maxSpans: number, clock: Clock) {
    this.spans = new RingBuffer(maxSpans);
    this.#clock = clock;
  }

  /**
   * Records each call. Install it outermost, so that it also sees calls that other middleware
   * rejects.
   */
  readonly middleware: Middleware = (call, next) => {
    if (unrecorded.has(call.service)) return next();
    const startedAt = new Date(this.#clock.wallNow()).toISOString();
    const startedMs = this.#clock.now();
    this.running++;
    return untilEnded(call, next, (error) => {
      this.running--;
      this.requests++;
      if (error !== undefined) this.errors++;
      const durationMs = Math.round((this.#clock.now() - startedMs) * 1_000) / 1_000;
      this.spans.push({ ...describeCall(call), startedAt, durationMs, code: codeNameOf(error) });
    });
  };
}

function describeCall(call: Call) {
  const { service, endpoint, peer, account, headers } = call;
  const parent = parseTraceParent(headers.traceparent);
  return {
    name: endpoint === "" ? service : `${service}/${endpoint}`,
    peer,
    ...(account && { account: account.id }),
    ...(parent && { traceId: parent.traceId, parentId: parent.spanId }),
  };
}
