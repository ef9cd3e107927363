// Sums up the slow calls that got no log line of their own, and logs one summary for each period.

import { listenForAbort } from "../../../base/async/abort.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { Caller } from "../../member/admission/caller.ts";

export interface SlowCall {
  readonly caller: Caller;
  readonly prefix: string;
  readonly method: string;
  readonly cause: string;
  readonly tookMs: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

export interface SlowSummaryDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** Aborts when the member stops serving. */
  readonly ended: AbortSignal;
}

/** The calls with the same caller, prefix and method. */
interface Group {
  readonly first: SlowCall;
  requests: number;
  totalMs: number;
  bytes: number;
}

/** The calls of further groups count only in the totals. */
const maxGroups = 1000;
const shownGroups = 5;

export class SlowSummary {
  readonly #periodMs: number;
  readonly #dependencies: SlowSummaryDependencies;
  readonly #groups = new Map<string, Group>();
  #requests = 0;
  #slowest: SlowCall | undefined;

  constructor(periodMs: number, dependencies: SlowSummaryDependencies) {
    this.#periodMs = periodMs;
    this.#dependencies = dependencies;
    listenForAbort(dependencies.ended, () => this.#log());
  }

  add(call: SlowCall): void {
    if (this.#requests++ === 0)
      this.#dependencies.clock.setTimer(this.#periodMs, () => this.#log(), { unref: true });
    if (call.tookMs >= (this.#slowest?.tookMs ?? 0)) this.#slowest = call;
    const id = `${call.caller.id}${call.method} ${call.prefix}`;
    const group = this.#groups.get(id) ?? { first: call, requests: 0, totalMs: 0, bytes: 0 };
    if (this.#groups.size < maxGroups) this.#groups.set(id, group);
    group.requests++;
    group.totalMs += call.tookMs;
    group.bytes += call.receivedBytes + call.sentBytes;
  }

  #log(): void {
    if (this.#slowest === undefined) return;
    const groups = [...this.#groups.values()].sort((a, b) => b.totalMs - a.totalMs);
    this.#dependencies.log.named("v3rpc/interceptor").warn("more requests took too long", {
      requests: this.#requests,
      slowest: formatDuration(this.#slowest.tookMs),
      cause: this.#slowest.cause,
      top: groups.slice(0, shownGroups).map(({ first, requests, totalMs, bytes }) => {
        const { caller, prefix, method } = first;
        const { name: user, host, library } = caller;
        return {
          user,
          host,
          library,
          prefix,
          method,
          requests,
          bytes,
          time: formatDuration(totalMs),
        };
      }),
      hint: "`portal cluster top` shows the load of all callers",
    });
    this.#groups.clear();
    this.#requests = 0;
    this.#slowest = undefined;
  }
}
