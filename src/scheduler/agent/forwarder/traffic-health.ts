// Judges one instance by the requests that it gets from this forwarder. The verdict only decides
// between instances, so the last one always keeps its traffic.

import type { Clock } from "../../../io/time/clock.ts";
import { FailureStreak } from "./failure-streak.ts";

/** Avoiding an instance moves its sessions, so a short burst of errors must not be enough. */
const minFailingMs = 10_000;
/** After this, the instance gets requests again, and one more failure renews the verdict. */
const avoidMs = 30_000;

export class TrafficHealth {
  readonly #clock: Clock;
  readonly #streak = new FailureStreak();
  #avoidUntilMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isFailing(): boolean {
    return this.#avoidUntilMs > 0 && this.#avoidUntilMs > this.#clock.now();
  }

  note(verdict: "served" | "failed", target: string): void {
    if (verdict === "served") {
      this.#streak.end();
      this.#avoidUntilMs = 0;
    } else if (this.#streak.add(this.#clock.now(), target) >= minFailingMs) {
      this.#avoidUntilMs = this.#clock.now() + avoidMs;
    }
  }
}
