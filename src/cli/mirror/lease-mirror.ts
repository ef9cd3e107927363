// The source's leases at the destination: the same ids, the whole TTL, kept alive from here as long as the source has
// them. Invariant: a key that is put with a lease there finds it, or is put without one because the lease has ended
// at the source, where its keys are deleted with it and the deletions are on their way.

import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import type { Lease } from "../../client/lease/lease.ts";
import { at } from "./persist.ts";

const AT_ONCE = 32;

export class LeaseMirror {
  readonly #source: Client;
  readonly #destination: Client;
  readonly #onLost: (id: bigint) => void;
  readonly #held = new Map<bigint, Lease>();

  /** `onLost`: the destination ended a lease that the source still has, and deleted its keys. */
  constructor(source: Client, destination: Client, onLost: (id: bigint) => void) {
    this.#source = source;
    this.#destination = destination;
    this.#onLost = onLost;
  }

  get count(): number {
    return this.#held.size;
  }

  /** Takes over what is new, and ends what is gone at the source. */
  async synchronise(): Promise<void> {
    const { ids } = await at("source", () => this.#source.leases.list());
    const there = new Set(ids);
    const fresh = ids.filter((id) => !this.#held.has(id));
    for (let first = 0; first < fresh.length; first += AT_ONCE) {
      await Promise.all(fresh.slice(first, first + AT_ONCE).map((id) => this.ensure(id)));
    }
    for (const [id, lease] of this.#held) {
      if (there.has(id)) continue;
      this.#held.delete(id);
      await at("destination", () => lease.revoke());
    }
  }

  /** Whether the destination has the lease now. False when it has ended at the source. */
  async ensure(id: bigint): Promise<boolean> {
    if (this.#held.get(id)?.held) return true;
    const { ttlMs, grantedTtlMs } = await at("source", () => this.#source.leases.timeToLive(id));
    if (ttlMs <= 0) return false;
    const lease = await at("destination", () => this.#take(id, grantedTtlMs));
    this.#held.set(id, lease);
    lease.onLost(() => {
      if (this.#held.get(id) !== lease) return;
      this.#held.delete(id);
      this.#onLost(id);
    });
    return true;
  }

  /** Gives each its whole TTL once more, for its holder to come over. Then nobody keeps them alive from here. */
  async handOver(): Promise<void> {
    const leases = [...this.#held.values()];
    this.#held.clear();
    for (let first = 0; first < leases.length; first += AT_ONCE) {
      await Promise.all(
        leases.slice(first, first + AT_ONCE).map(async (lease) => {
          await at("destination", () => lease.renew());
          lease.release();
        }),
      );
    }
  }

  async #take(id: bigint, ttlMs: number): Promise<Lease> {
    try {
      return await this.#destination.leases.grant({ ttlMs, id });
    } catch (error) {
      // Of an earlier run, or of a try whose answer was lost.
      if (!hasReason(error, "leaseExists")) throw error;
      return this.#destination.leases.keepAlive(id);
    }
  }
}
