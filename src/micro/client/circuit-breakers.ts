// Circuit breakers, one for each endpoint of each node. A breaker starts closed. It opens when the
// window holds at least `callsMin` completed calls and the configured fraction of them failed.
// After `pauseMs` it is half-open and admits one trial call, whose result closes or reopens it.

import { Kind } from "../../base/options/option-rules.ts";
import { Status, type StatusCode, type StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { ComponentRules } from "../component-rules.ts";

/**
 * Controls when a client stops calling a failing endpoint of a node. After the pause, one trial
 * call closes or reopens the circuit.
 */
export interface BreakerOptions {
  /** The fraction of failed calls, from 0 to 1, that opens the circuit. Default 0.5. */
  readonly failures?: number;
  /** Minimum number of calls in the window before the circuit can open. Default 20. */
  readonly callsMin?: number;
  /** Length of the sliding window in which calls are counted, in milliseconds. Default 60,000. */
  readonly windowMs?: number;
  /** How long the circuit stays open, in milliseconds. Default 10,000. */
  readonly pauseMs?: number;
}

/** The codes that indicate an unhealthy node. Other codes are normal application errors. */
const failureCodes: ReadonlySet<StatusCode> = new Set([
  Status.UNKNOWN,
  Status.DEADLINE_EXCEEDED,
  Status.RESOURCE_EXHAUSTED,
  Status.INTERNAL,
  Status.UNAVAILABLE,
  Status.DATA_LOSS,
]);

/** Number of buckets in the sliding window. Counts expire one bucket at a time. */
const windowBuckets = 6;
/** Maximum number of breakers. The least recently used one is evicted. */
const maxBreakers = 10_000;

const rules = new ComponentRules<BreakerOptions>("breaker", {
  failures: Kind.number,
  callsMin: Kind.number,
  windowMs: Kind.timeout,
  pauseMs: Kind.timeout,
});

export class CircuitBreakers {
  readonly #options: Required<BreakerOptions>;
  readonly #clock: Clock;
  readonly #byName = new Map<string, Breaker>();

  constructor(options: BreakerOptions = {}, clock: Clock = systemClock) {
    const defaults = { failures: 0.5, callsMin: 20, windowMs: 60_000, pauseMs: 10_000 };
    this.#options = { ...defaults, ...rules.read({ ...options }) };
    this.#clock = clock;
  }

  /**
   * Reports whether the named circuit admits a call. If it does, the caller must call `ended` once
   * afterwards.
   */
  allows(name: string): boolean {
    return this.#byName.get(name)?.allows(this.#clock.now()) ?? true;
  }

  ended(name: string, error: StatusError | undefined): void {
    const hasFailed = error !== undefined && failureCodes.has(error.code);
    let breaker = this.#byName.get(name);
    if (breaker !== undefined) this.#byName.delete(name);
    else breaker = new Breaker(this.#options);
    this.#byName.set(name, breaker);
    if (this.#byName.size > maxBreakers) {
      const [oldest] = this.#byName.keys();
      this.#byName.delete(oldest as string);
    }
    breaker.ended(hasFailed, error?.code === Status.CANCELLED, this.#clock.now());
  }
}

class Breaker {
  readonly #options: Required<BreakerOptions>;
  #state: "closed" | "open" | "trying" = "closed";
  #openedMs = 0;
  /** The window's buckets, oldest first. */
  #counts: { readonly sinceMs: number; calls: number; failures: number }[] = [];

  constructor(options: Required<BreakerOptions>) {
    this.#options = options;
  }

  allows(nowMs: number): boolean {
    if (this.#state === "closed") return true;
    if (nowMs - this.#openedMs < this.#options.pauseMs) return false;
    // This also admits a new trial call if the previous one never ended.
    this.#state = "trying";
    this.#openedMs = nowMs;
    return true;
  }

  ended(hasFailed: boolean, isCancelled: boolean, nowMs: number): void {
    if (isCancelled) return;
    if (this.#state !== "closed") {
      // Ignore calls that started before the circuit opened.
      if (this.#state === "open") return;
      this.#state = hasFailed ? "open" : "closed";
      this.#openedMs = nowMs;
      this.#counts = [];
      return;
    }
    const { windowMs, callsMin, failures } = this.#options;
    this.#counts = this.#counts.filter(({ sinceMs }) => nowMs - sinceMs < windowMs);
    let last = this.#counts.at(-1);
    if (last === undefined || nowMs - last.sinceMs >= windowMs / windowBuckets) {
      last = { sinceMs: nowMs, calls: 0, failures: 0 };
      this.#counts.push(last);
    }
    last.calls++;
    if (!hasFailed) return;
    last.failures++;
    const sum = (of: "calls" | "failures") =>
      this.#counts.reduce((all, bucket) => all + bucket[of], 0);
    if (sum("calls") < callsMin || sum("failures") < failures * sum("calls")) return;
    this.#state = "open";
    this.#openedMs = nowMs;
  }
}
