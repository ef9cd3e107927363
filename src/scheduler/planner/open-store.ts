// Since when the store has let in everybody, as far as this process has seen. Who may plan looks all the time, also while
// somebody else does: an agent that was refused a moment ago may have work that outlives its lease (see lost-agents.ts).

import { repeat } from "../../base/async/repeat.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { Store } from "../store/store.ts";

const lookMs = 1_000;
/** Between two looks that are further apart somebody may have been refused. */
const gapMaxMs = 2 * lookMs;

export class OpenStore {
  readonly #store: Pick<Store, "letsInAnybody">;
  readonly #clock: Clock;
  #sinceMs: number | undefined;
  #seenMs = 0;
  /** When the newest look began that has an answer. */
  #askedMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;

  constructor(store: Pick<Store, "letsInAnybody">, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Undefined: it refuses, or that is not known. */
  get sinceMs(): number | undefined {
    return this.#clock.now() - this.#seenMs <= gapMaxMs ? this.#sinceMs : undefined;
  }

  start(): void {
    void this.look();
    this.#timer ??= repeat(this.#clock, lookMs, () => void this.look());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Never rejects: without an answer nothing is known. */
  async look(): Promise<void> {
    const askedMs = this.#clock.now();
    const isOpen = await this.#store.letsInAnybody().catch(() => undefined);
    if (isOpen === undefined || askedMs < this.#askedMs) return;
    this.#askedMs = askedMs;
    const now = this.#clock.now();
    if (!isOpen) this.#sinceMs = undefined;
    else if (this.#sinceMs === undefined || now - this.#seenMs > gapMaxMs) this.#sinceMs = now;
    this.#seenMs = now;
  }
}
