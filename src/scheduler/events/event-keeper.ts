// Keeps the scheduler's events to a number: they go by themselves after a day, but a worker that crashes all day long
// writes more than everybody who lists them wants to read. Whoever plans does this.

import { type Logger, silentLogger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { prefixes } from "../model/keys.ts";
import { maxCommitSteps, type Store } from "../store/store.ts";

export interface EventKeeperOptions {
  /** So many of the newest stay. Default 5,000. */
  readonly kept?: number;
  /** Default 30 s. */
  readonly everyMs?: number;
}

/** Works from the first moment until it is closed. */
export class EventKeeper {
  readonly #kept: number;
  readonly #everyMs: number;
  readonly #store: Pick<Store, "read" | "commit">;
  readonly #clock: Clock;
  readonly #log: Logger;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    { kept = 5_000, everyMs = 30_000 }: EventKeeperOptions,
    dependencies: {
      readonly store: Pick<Store, "read" | "commit">;
      readonly clock: Clock;
      readonly log?: Logger;
    },
  ) {
    this.#kept = kept;
    this.#everyMs = everyMs;
    this.#store = dependencies.store;
    this.#clock = dependencies.clock;
    this.#log = dependencies.log ?? silentLogger;
    this.#wait();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #wait(): void {
    if (this.#isClosed) return;
    this.#timer = this.#clock.setTimer(this.#everyMs, () => {
      this.#deleteOldest()
        .catch((error) => this.#log.warn("cannot delete old events, trying again", { error }))
        .finally(() => this.#wait());
    });
  }

  async #deleteOldest(): Promise<void> {
    const { entries } = await this.#store.read([prefixes.events]);
    const old = entries.slice(0, Math.max(0, entries.length - this.#kept));
    for (let from = 0; from < old.length && !this.#isClosed; from += maxCommitSteps) {
      const some = old.slice(from, from + maxCommitSteps);
      await this.#store.commit(
        [],
        some.map(({ key }) => ({ delete: key })),
      );
    }
  }
}
