// Tracks since when the store has allowed anonymous access. Every planner candidate polls, even
// while it is not the leader. A new leader needs this history, because the workers of a recently
// rejected agent can outlive its lease (see lost-agents.ts).

import { repeat } from "../../base/async/repeat.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { Store } from "../shared/store/store.ts";

const pollMs = 1_000;
/** After a longer gap between polls, authentication may have been on without being noticed. */
const maxGapMs = 2 * pollMs;

export class AnonymousAccessMonitor {
  readonly #store: Pick<Store, "allowsAnonymous">;
  readonly #clock: Clock;
  #sinceMs: number | undefined;
  #seenMs = 0;
  /** Start time of the most recent poll that got a response. */
  #sentMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;

  constructor(store: Pick<Store, "allowsAnonymous">, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /**
   * Start of the current period of anonymous access. Undefined if the store requires authentication
   * or its state is unknown.
   */
  get sinceMs(): number | undefined {
    return this.#clock.now() - this.#seenMs <= maxGapMs ? this.#sinceMs : undefined;
  }

  start(): void {
    void this.poll();
    this.#timer ??= repeat(this.#clock, pollMs, () => void this.poll());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Polls the store once. Never rejects, and ignores a failed request. */
  async poll(): Promise<void> {
    const sentMs = this.#clock.now();
    const isOpen = await this.#store.allowsAnonymous().catch(() => undefined);
    if (isOpen === undefined || sentMs < this.#sentMs) return;
    this.#sentMs = sentMs;
    const now = this.#clock.now();
    if (!isOpen) this.#sinceMs = undefined;
    else if (this.#sinceMs === undefined || now - this.#seenMs > maxGapMs) this.#sinceMs = now;
    this.#seenMs = now;
  }
}
