// Limits the number of scheduler events. Events expire after a day, but a worker in a crash loop
// writes too many to list within that time. The leading planner runs the pruner.

import { type Logger, silentLogger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { repeat } from "../../io/time/repeat.ts";
import { prefixes } from "../model/keys.ts";
import { maxCommitSteps, type Store } from "../store/store.ts";

export interface EventPrunerOptions {
  /** Number of newest events to keep. Default 5,000. */
  readonly kept?: number;
  /** Interval between passes. Default 30 s. */
  readonly intervalMs?: number;
}

/** Deletes the oldest events periodically, from construction until `close`. */
export class EventPruner {
  readonly #kept: number;
  readonly #store: Pick<Store, "read" | "commit">;
  readonly #timer: Timer;

  constructor(
    { kept = 5_000, intervalMs = 30_000 }: EventPrunerOptions,
    dependencies: {
      readonly store: Pick<Store, "read" | "commit">;
      readonly clock: Clock;
      readonly log?: Logger;
    },
  ) {
    this.#kept = kept;
    const { store, clock, log = silentLogger } = dependencies;
    this.#store = store;
    this.#timer = repeat(clock, intervalMs, (signal) =>
      this.#deleteOldest(signal).catch((error) =>
        log.warn("cannot delete old events, retrying", { error }),
      ),
    );
  }

  close(): void {
    this.#timer.cancel();
  }

  async #deleteOldest(signal: AbortSignal): Promise<void> {
    const { entries } = await this.#store.read([prefixes.events]);
    const old = entries.slice(0, Math.max(0, entries.length - this.#kept));
    for (let from = 0; from < old.length && !signal.aborted; from += maxCommitSteps) {
      const some = old.slice(from, from + maxCommitSteps);
      await this.#store.commit(
        [],
        some.map(({ key }) => ({ delete: key })),
      );
    }
  }
}
