// Provides leases for keys with a TTL. Keys written at about the same time with the same TTL share
// a lease. The store measures the TTL, so expiry does not depend on any client's wall clock.

import { hasReason, type KeyspaceClient } from "../../client/index.ts";
import type { Clock } from "../../io/time/clock.ts";
import { suspendAwareClock } from "../../io/time/suspend-aware-clock.ts";

export interface SharedLeasesDependencies {
  readonly client: KeyspaceClient;
  readonly clock: Clock;
}

interface SharedLease {
  readonly id: Promise<bigint>;
  readonly untilMs: number;
}

/** Maximum number of distinct TTLs whose leases are cached. */
const maxLeases = 1_000;

export class SharedLeases {
  readonly #client: KeyspaceClient;
  readonly #clock: Clock;
  readonly #leases = new Map<number, SharedLease>();

  constructor({ client, clock }: SharedLeasesDependencies) {
    this.#client = client;
    this.#clock = suspendAwareClock(clock);
  }

  /**
   * Calls `write` with a lease that lasts at least `ttlMs` from now, and about 10% longer at most.
   */
  async write(ttlMs: number, write: (lease: bigint) => Promise<unknown>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const lease = this.#leaseFor(ttlMs);
      try {
        await write(await lease.id);
        return;
      } catch (error) {
        if (!hasReason(error, "leaseNotFound")) throw error;
        // The lease was revoked, or the store was restored from a backup.
        this.#forget(ttlMs, lease);
        if (attempt === 3) throw error;
      }
    }
  }

  #leaseFor(ttlMs: number): SharedLease {
    const now = this.#clock.now();
    const known = this.#leases.get(ttlMs);
    if (known && known.untilMs > now) return known;
    const slackMs = ttlMs / 10;

    const granted = this.#client.leases.grant({ ttlMs: ttlMs + slackMs, keepAlive: false });
    const lease = { id: granted.then(({ id }) => id), untilMs: now + slackMs };
    if (this.#leases.size >= maxLeases) this.#leases.clear();
    this.#leases.set(ttlMs, lease);
    lease.id.catch(() => this.#forget(ttlMs, lease));
    return lease;
  }

  #forget(ttlMs: number, lease: SharedLease): void {
    if (this.#leases.get(ttlMs) === lease) this.#leases.delete(ttlMs);
  }
}
