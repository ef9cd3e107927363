// Leaves an endpoint of a node alone while most calls of it fail: closed at first; open when, within the window, at least `callsMin`
// calls ended and the given part of them failed; after a pause one call is let through, and decides.

import { Kind } from "../../base/options/option-rules.ts";
import { Status, type StatusCode, type StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { PartRules } from "../part-rules.ts";

export interface BreakerOptions {
  /** Part of the calls, from 0 to 1. Default 0.5. */
  readonly failures?: number;
  /** Fewer calls than this in the window prove nothing. Default 20. */
  readonly callsMin?: number;
  /** Default 60,000. */
  readonly windowMs?: number;
  /** How long it stays open. Default 10,000. */
  readonly pauseMs?: number;
}

/** The node's fault, or its trouble; all others are answers to what was asked. */
const failureCodes: ReadonlySet<StatusCode> = new Set([
  Status.UNKNOWN,
  Status.DEADLINE_EXCEEDED,
  Status.RESOURCE_EXHAUSTED,
  Status.INTERNAL,
  Status.UNAVAILABLE,
  Status.DATA_LOSS,
]);

/** The window is counted in so many parts, the oldest of which is let go at a time. */
const parts = 6;
/** Of breakers; the one that was used longest ago goes. */
const maxBreakers = 10_000;

const rules = new PartRules<BreakerOptions>("breaker", {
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

  /** Whether a call may go there now. Every yes is followed by one `ended`. */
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
  /** The newest part is the last. */
  #counts: { readonly sinceMs: number; calls: number; failures: number }[] = [];

  constructor(options: Required<BreakerOptions>) {
    this.#options = options;
  }

  allows(nowMs: number): boolean {
    if (this.#state === "closed") return true;
    if (nowMs - this.#openedMs < this.#options.pauseMs) return false;
    // Also when the call that was let through has never ended.
    this.#state = "trying";
    this.#openedMs = nowMs;
    return true;
  }

  ended(hasFailed: boolean, provesNothing: boolean, nowMs: number): void {
    if (provesNothing) return;
    if (this.#state !== "closed") {
      // Calls from before it opened may still end while it is open.
      if (this.#state === "open") return;
      this.#state = hasFailed ? "open" : "closed";
      this.#openedMs = nowMs;
      this.#counts = [];
      return;
    }
    const { windowMs, callsMin, failures } = this.#options;
    this.#counts = this.#counts.filter(({ sinceMs }) => nowMs - sinceMs < windowMs);
    let last = this.#counts.at(-1);
    if (last === undefined || nowMs - last.sinceMs >= windowMs / parts) {
      last = { sinceMs: nowMs, calls: 0, failures: 0 };
      this.#counts.push(last);
    }
    last.calls++;
    if (!hasFailed) return;
    last.failures++;
    const sum = (of: "calls" | "failures") => this.#counts.reduce((all, part) => all + part[of], 0);
    if (sum("calls") < callsMin || sum("failures") < failures * sum("calls")) return;
    this.#state = "open";
    this.#openedMs = nowMs;
  }
}
