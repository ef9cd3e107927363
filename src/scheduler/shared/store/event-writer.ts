// Writes scheduler events, which expire after a day. Events are informational, so a failed write is
// only logged.

import type { Logger } from "../../../base/log/logger.ts";
import { keys } from "../model/keys.ts";
import type { EventRecord } from "../model/records.ts";
import { maxCommitSteps, type Store, type StoreDependencies, type StoreLease } from "./store.ts";

const retentionMs = 86_400_000;
/** All events within this period share one lease. */
const sameLeaseMs = 3_600_000;
/** Maximum number of events in one call. The remainder is summarized in one more event. */
const maxEvents = 100;

type EventWriterDependencies = Omit<StoreDependencies, "log"> & { readonly log?: Logger };

export class EventWriter {
  readonly #dependencies: EventWriterDependencies;
  /** Makes this writer's keys distinct from those of other writers. */
  readonly #name: string;
  #lease: { readonly lease: StoreLease; readonly sinceMs: number } | undefined;
  #count = 0;

  constructor(name: string, dependencies: EventWriterDependencies) {
    this.#name = name;
    this.#dependencies = dependencies;
  }

  /** A writer that serves several requests is given the `store` of each. */
  async write(
    events: readonly Omit<EventRecord, "at">[],
    store: Store = this.#dependencies.store,
  ): Promise<void> {
    const { clock, log } = this.#dependencies;
    if (events.length === 0) return;
    const shown: Omit<EventRecord, "at">[] = events.slice(0, maxEvents);
    const more = events.length - shown.length;
    if (more > 0) {
      const message = `... and ${more} more events at the same time`;
      shown.push({ kind: events.at(-1)?.kind ?? "more", message });
    }
    const at = Math.floor(clock.wallNow());
    try {
      const lease = await this.#currentLease(store);
      for (let from = 0; from < shown.length; from += maxCommitSteps) {
        const changes = shown.slice(from, from + maxCommitSteps).map((event) => ({
          put: keys.event(at, `${this.#name}-${String(this.#count++).padStart(6, "0")}`),
          value: JSON.stringify({ at, ...event }),
          lease: lease.id,
        }));
        await store.commit([], changes);
      }
    } catch (error) {
      this.#lease = undefined;
      log?.warn("cannot write events", { error, events: events.length });
    }
  }

  async #currentLease(store: Store): Promise<StoreLease> {
    const now = this.#dependencies.clock.now();
    if (this.#lease === undefined || now - this.#lease.sinceMs > sameLeaseMs) {
      const lease = await store.grantLease(retentionMs);
      lease.release(); // The lease is never renewed, so the events expire after its TTL.
      this.#lease = { lease, sinceMs: now };
    }
    return this.#lease.lease;
  }
}
