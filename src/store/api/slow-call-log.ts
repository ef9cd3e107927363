// Logs a warning for each slow unary call, with its client, method and duration. The request is
// omitted because keys and values may be confidential.

import type { Logger } from "../../base/log/logger.ts";
import { formatDuration } from "../../base/text/durations.ts";
import type { SlowCallOptions } from "../../rpc/grpc/server/slow-calls.ts";

export function slowCallLog(
  thresholdMs: number,
  log: Logger,
  wallNow: () => number,
  observe: NonNullable<SlowCallOptions["observe"]>,
): SlowCallOptions {
  const lines = log.named("v3rpc/interceptor");
  return {
    thresholdMs,
    observe,
    report: (call, tookMs, code) =>
      lines.warn("request stats", {
        "start time": new Date(wallNow() - tookMs).toISOString(),
        "time spent": formatDuration(tookMs),
        remote: call.peer.address,
        "response type": call.method.path,
        "status code": code,
      }),
  };
}
