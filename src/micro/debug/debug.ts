// Collects a service's statistics, recent calls and recent log lines for operators.

import { PerformanceObserver } from "node:perf_hooks";
import { createLogger, type Logger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { readProcessStats } from "../../io/runtime/process-stats.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Call } from "../call/call.ts";
import type { Middleware } from "../call/middleware.ts";
import { ComponentRules } from "../component-rules.ts";
import { CallRecorder } from "./call-recorder.ts";
import type { DebugSpan, DebugStats, LogRequest } from "./debug-contract.ts";
import { RecentLines } from "./recent-lines.ts";

/** Controls how much history a `Debug` keeps, and where its log goes. */
export interface DebugOptions {
  /** Number of log lines to keep. Default 1,000. */
  readonly linesMax?: number;
  /** Number of calls to keep. Default 1,000. */
  readonly spansMax?: number;
  /**
   * Also receives every log line, including its newline. Default: lines are only kept in memory.
   */
  readonly write?: (line: string) => void;
}

const rules = new ComponentRules<DebugOptions>("a Debug", {
  linesMax: Kind.number,
  spansMax: Kind.number,
  write: Kind.function,
});

/**
 * Collects the data that `portal services stats`, `logs` and `trace` show. Create one per process
 * and pass it to each service. Any caller of the service can read the data unless `requireAccount`
 * protects it.
 *
 * ```ts
 * const debug = new Debug({ write: (line) => process.stdout.write(line) });
 * const service = new Service(greeter, handlers, { registry, debug });
 * debug.log.info("the menu has changed", { dishes: 12 });
 * ```
 */
export class Debug {
  /**
   * The logger for the application's own lines. Services without a `log` option also write to it.
   */
  readonly log: Logger;
  readonly #calls: CallRecorder;
  readonly #lines: RecentLines;
  readonly #gc = observeGc();

  constructor(
    options: DebugOptions = {},
    {
      clock = systemClock,
    }: {
      /** A replacement for the system clock, intended for tests. */
      readonly clock?: Clock;
    } = {},
  ) {
    const { linesMax = 1_000, spansMax = 1_000, write } = rules.read(options);
    this.#calls = new CallRecorder(spansMax, clock);
    this.#lines = new RecentLines(linesMax, clock);
    this.log = createLogger(
      {
        level: "info",
        format: "console",
        write: (line) => {
          this.#lines.push(line.trimEnd());
          write?.(line);
        },
        now: () => clock.wallNow(),
      },
      "service",
    );
  }

  /** Middleware that records calls. A service with the `debug` option installs it automatically. */
  get middleware(): Middleware {
    return this.#calls.middleware;
  }

  /** Returns the process's resource usage and the call counts. */
  stats(): DebugStats {
    const { residentBytes, heapUsedBytes, cpuSeconds, threads } = readProcessStats();
    const { requests, errors, running } = this.#calls;
    return {
      upSeconds: Math.round(process.uptime()),
      memoryBytes: residentBytes,
      heapBytes: heapUsedBytes,
      cpuSeconds,
      ...(threads !== undefined && { threads }),
      gcSeconds: this.#gc.ms / 1_000,
      requests,
      errors,
      running,
    };
  }

  /** Returns the most recent calls, oldest first. */
  trace({
    count,
  }: {
    /** Maximum number of calls to return. */
    readonly count: number;
  }): DebugSpan[] {
    return this.#calls.spans.last(count);
  }

  /** Yields log lines. With `follow`, it continues until `signal` aborts. */
  readLog(request: LogRequest, { signal }: Pick<Call, "signal">): AsyncGenerator<string> {
    return this.#lines.read(request, signal);
  }
}

/** Starts summing the time spent in garbage collection, because Node does not keep a total. */
function observeGc(): { readonly ms: number } {
  const total = { ms: 0 };
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) total.ms += duration;
  });
  observer.observe({ entryTypes: ["gc"] });
  return total;
}
