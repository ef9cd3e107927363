// What a service remembers of itself for whoever looks after it: figures, its last calls, its last log lines.

import { PerformanceObserver } from "node:perf_hooks";
import { createLogger, type Logger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { readProcessStats } from "../../io/runtime/process-stats.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Call } from "../call/call.ts";
import type { Middleware } from "../call/middleware.ts";
import { PartRules } from "../part-rules.ts";
import { CallRecord } from "./call-record.ts";
import type { DebugSpan, DebugStats, LogRequest } from "./debug-contract.ts";
import { RecentLines } from "./recent-lines.ts";

export interface DebugOptions {
  /** Log lines that are remembered. Default 1,000. */
  readonly linesMax?: number;
  /** Calls that are remembered. Default 1,000. */
  readonly spansMax?: number;
  /** Gets every log line as well, with its line feed. Default: they are only remembered. */
  readonly write?: (line: string) => void;
}

const rules = new PartRules<DebugOptions>("a Debug", {
  linesMax: Kind.number,
  spansMax: Kind.number,
  write: Kind.function,
});

/**
 * Make one for a process, and give it to its services: `portal services stats`, `logs` and `trace` ask for what it has. Whoever may call the
 * service sees it all, unless `requireAccount` stands before it.
 * ```ts
 * const debug = new Debug({ write: (line) => process.stdout.write(line) });
 * const service = new Service(greeter, handlers, { registry, debug });
 * debug.log.info("the menu has changed", { dishes: 12 });
 * ```
 */
export class Debug {
  /** For the program's own lines. Services that have no other `log` write here as well. */
  readonly log: Logger;
  readonly #calls: CallRecord;
  readonly #lines: RecentLines;
  readonly #gc = observeGc();

  constructor(
    options: DebugOptions = {},
    { clock = systemClock }: { readonly clock?: Clock } = {},
  ) {
    const { linesMax = 1_000, spansMax = 1_000, write } = rules.read(options);
    this.#calls = new CallRecord(spansMax, clock);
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

  /** Remembers the calls that go through it. A service that is given this object has it already. */
  get middleware(): Middleware {
    return this.#calls.middleware;
  }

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

  trace({ count }: { readonly count: number }): DebugSpan[] {
    return this.#calls.spans.last(count);
  }

  /** Ends with the last line or, where lines are followed, with the call. */
  readLog(request: LogRequest, { signal }: Pick<Call, "signal">): AsyncGenerator<string> {
    return this.#lines.read(request, signal);
  }
}

/** From now on. Node has no total of its own. */
function observeGc(): { readonly ms: number } {
  const total = { ms: 0 };
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) total.ms += duration;
  });
  observer.observe({ entryTypes: ["gc"] });
  return total;
}
