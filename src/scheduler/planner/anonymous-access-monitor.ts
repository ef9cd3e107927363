// Tracks since when the store has allowed anonymous access. Every planner candidate polls, even
// while it is not the leader. A new leader needs this history, because the workers of a recently
// rejected agent can outlive its lease (see lost-agents.ts).

import { repeat } from "../../base/async/repeat.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { Store } from "../store/store.ts";

const lookMs = 1_000;
/** After a longer gap between polls, authentication may have been on without being noticed. */
const gapMaxMs = 2 * lookMs;

export class OpenStore {
  readonly #store: Pick<Store, "allowsAnonymous">;
  readonly #clock: Clock;
  #sinceMs: number | undefined;
  #seenMs = 0;
  /** Start time of the most recent poll that got a response. */
  #askedMs = Number.NEGATIVE_INFINITY;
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
    return this.#clock.now() - this.#seenMs <= gapMaxMs ? this.#sinceMs : undefined;
  }

  start(): void {
    void this.look();
    this.#timer ??= repeat(this.#clock, lookMs, () => void this.look());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Polls the store once. Never rejects, and ignores a failed request. */
  async look(): Promise<void> {
    const askedMs = this.#clock.now();
    const isOpen = await this.#store.allowsAnonymous().catch(() => undefined);
    if (isOpen === undefined || askedMs < this.#askedMs) return;
    this.#askedMs = askedMs;
    const now = this.#clock.now();
    if (!isOpen) this.#sinceMs = undefined;
    else if (this.#sinceMs === undefined || now - this.#seenMs > gapMaxMs) this.#sinceMs = now;
    this.#seenMs = now;
  }
}
