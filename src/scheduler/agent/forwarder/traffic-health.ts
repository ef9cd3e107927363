// Judges one instance by the requests that it gets from this forwarder. The verdict only decides
// between instances, so the last one always keeps its traffic.
//
// The verdict is also reported, until the instance serves a request. An avoided instance cannot show
// that it has recovered, so after a short outage of a shared database, all instances but one keep their
// verdicts for a while. A verdict is therefore confirmed only if the instance fails again after it was
// avoided, and another instance has served in between.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import { FailureStreak, maxSilenceMs } from "./failure-streak.ts";

export interface TrafficHealthDependencies {
  readonly clock: Clock;
  /** Counts the requests that all instances of the worker have served. */
  readonly served: { count: number };
  /** Called when `verdict` has changed. */
  readonly onChange: () => void;
}

/** Avoiding an instance moves its sessions, so a short burst of errors must not be enough. */
const minFailingMs = 10_000;
/** After this, the instance gets requests again, and one more failure renews the verdict. */
const avoidMs = 30_000;

export class TrafficHealth {
  /** See `ListenerRecord.failing`. */
  verdict: { readonly cause: string; readonly isConfirmed: boolean } | undefined;
  readonly #dependencies: TrafficHealthDependencies;
  readonly #streak = new FailureStreak();
  #avoidUntilMs = 0;
  #servedAtLastFailure = 0;
  #silenceTimer: Timer | undefined;

  constructor(dependencies: TrafficHealthDependencies) {
    this.#dependencies = dependencies;
  }

  get isFailing(): boolean {
    return this.#avoidUntilMs > 0 && this.#avoidUntilMs > this.#dependencies.clock.now();
  }

  noteServed(): void {
    this.#dependencies.served.count++;
    this.#streak.end();
    this.#avoidUntilMs = 0;
    if (this.verdict) this.#forget();
  }

  noteFailed(target: string, cause: string): void {
    const { clock, served, onChange } = this.#dependencies;
    const before = this.verdict;
    const isConfirmed = !!before && !this.isFailing && served.count > this.#servedAtLastFailure;
    this.#servedAtLastFailure = served.count;
    if (this.#streak.add(clock.now(), target) >= minFailingMs)
      this.#avoidUntilMs = clock.now() + avoidMs;
    else if (!before) return;
    this.#silenceTimer?.cancel();
    this.#silenceTimer = clock.setTimer(maxSilenceMs, () => this.#forget(), { unref: true });
    // The cause stays as it is, because each change is a write to the store.
    if (before && (before.isConfirmed || !isConfirmed)) return;
    this.verdict = { cause, isConfirmed };
    onChange();
  }

  #forget(): void {
    this.#silenceTimer?.cancel();
    this.verdict = undefined;
    this.#dependencies.onChange();
  }
}
