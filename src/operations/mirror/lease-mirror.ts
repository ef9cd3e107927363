// Mirrors the source's leases at the destination, with the same IDs and their full TTL, and keeps
// them alive while the source has them.
//
// Invariant: a key is written to the destination with its lease, unless that lease has already
// ended at the source. In that case the source has deleted the key, and the watch will deliver the
// deletion.

import { mapConcurrently } from "../../base/async/concurrently.ts";
import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import type { Lease } from "../../client/lease/lease.ts";
import { markerLease } from "./resume.ts";
import { onSide } from "./retry-transient.ts";

const concurrency = 32;

export class LeaseMirror {
  readonly #source: Client;
  readonly #destination: Client;
  readonly #onLost: (id: bigint) => void;
  readonly #held = new Map<bigint, Lease>();

  /**
   * `onLost` is called if the destination ends a lease that the source still has, which deletes its
   * keys there.
   */
  constructor(source: Client, destination: Client, onLost: (id: bigint) => void) {
    this.#source = source;
    this.#destination = destination;
    this.#onLost = onLost;
  }

  get count(): number {
    return this.#held.size;
  }

  /**
   * Marks the destination as unfinished. If an earlier run has done so, revokes the leases that have
   * ended at the source since.
   */
  async begin(): Promise<void> {
    const { leases } = this.#destination;
    const { ids } = await onSide("destination", () => leases.list());
    if (!ids.includes(markerLease.id)) {
      await onSide("destination", () => leases.grant(markerLease));
      return;
    }
    const alive = new Set((await onSide("source", () => this.#source.leases.list())).ids);
    const ended = ids.filter((id) => id !== markerLease.id && !alive.has(id));
    await mapConcurrently(ended, concurrency, (id) => this.#revoke(id));
  }

  /**
   * Grants the source's new leases at the destination, and revokes those that the source no longer
   * has.
   */
  async synchronise(): Promise<void> {
    const { ids } = await onSide("source", () => this.#source.leases.list());
    const sourceIds = new Set(ids);
    const fresh = ids.filter((id) => id !== markerLease.id && !this.#held.has(id));
    await mapConcurrently(fresh, concurrency, (id) => this.ensure(id));
    for (const [id, lease] of this.#held) {
      if (sourceIds.has(id)) continue;
      this.#held.delete(id);
      await onSide("destination", () => lease.revoke());
    }
  }

  /**
   * Makes sure that the destination has the lease. Returns false if the lease has ended at the
   * source.
   */
  async ensure(id: bigint): Promise<boolean> {
    if (this.#held.get(id)?.held) return true;
    const { ttlMs, grantedTtlMs } = await onSide("source", () =>
      this.#source.leases.timeToLive(id),
    );
    if (ttlMs <= 0) return false;
    const lease = await onSide("destination", () => this.#grantOrAdopt(id, grantedTtlMs));
    this.#held.set(id, lease);
    lease.onLost(() => {
      if (this.#held.get(id) !== lease) return;
      this.#held.delete(id);
      this.#onLost(id);
    });
    return true;
  }

  /**
   * Renews every lease once more, so that its holder has a full TTL to reconnect, and stops keeping
   * it alive. Then marks the migration as finished.
   */
  async handOver(): Promise<void> {
    const leases = [...this.#held.values()];
    this.#held.clear();
    await mapConcurrently(leases, concurrency, async (lease) => {
      await onSide("destination", () => lease.renew());
      lease.release();
    });
    await this.#revoke(markerLease.id);
  }

  async #revoke(id: bigint): Promise<void> {
    await onSide("destination", () => this.#destination.leases.revoke(id)).catch((error: Error) => {
      if (!hasReason(error.cause, "leaseNotFound")) throw error;
    });
  }

  async #grantOrAdopt(id: bigint, ttlMs: number): Promise<Lease> {
    try {
      return await this.#destination.leases.grant({ ttlMs, id });
    } catch (error) {
      // An earlier run, or an attempt whose response was lost, may have granted the lease already.
      if (!hasReason(error, "leaseExists")) throw error;
      return this.#destination.leases.keepAlive(id);
    }
  }
}
