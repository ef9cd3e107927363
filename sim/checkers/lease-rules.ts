// Checks the guarantees that clients rely on for leases. A lease that is kept alive does not expire
// early, and an abandoned lease eventually expires. Times are simulated milliseconds.

import type { Report } from "./history.ts";

interface LeaseRecord {
  readonly id: bigint;
  /** The granted TTL, which may be longer than the requested one. */
  ttlMs: number;
  /**
   * Invocation time of the latest acknowledged grant or keepalive, or -1 if there is none. The
   * lease must live for its TTL from this time.
   */
  renewedAtMs: number;
  /** Time of the latest request or response that may have extended the lease. */
  lastActivityMs: number;
  isRevokeRequested: boolean;
  goneAtMs: number | undefined;
}

export class LeaseRules {
  readonly #report: Report;
  readonly #leases = new Map<bigint, LeaseRecord>();

  constructor(report: Report) {
    this.#report = report;
  }

  /** Records that a client invoked a grant or keepalive. */
  noteRequested(id: bigint, ttlMs: number, atMs: number): void {
    const lease = this.#lease(id);
    lease.ttlMs = Math.max(lease.ttlMs, ttlMs);
    lease.lastActivityMs = Math.max(lease.lastActivityMs, atMs);
  }

  /** Records that a grant or keepalive was acknowledged with the given TTL. */
  noteRenewed(id: bigint, ttlMs: number, invokedMs: number, returnedMs: number): void {
    const lease = this.#lease(id);
    lease.ttlMs = ttlMs;
    lease.lastActivityMs = Math.max(lease.lastActivityMs, returnedMs);
    if (lease.renewedAtMs >= invokedMs) return;
    lease.renewedAtMs = invokedMs;
    if (lease.goneAtMs !== undefined) this.#checkGone(lease, lease.goneAtMs);
  }

  noteRevokeRequested(id: bigint): void {
    this.#lease(id).isRevokeRequested = true;
  }

  /** Records the first time at which a member no longer has the lease. */
  noteGone(id: bigint, atMs: number): void {
    const lease = this.#lease(id);
    if (lease.goneAtMs !== undefined) return;
    lease.goneAtMs = atMs;
    this.#checkGone(lease, atMs);
  }

  /**
   * Reports each lease in `held` that has not been renewed for its TTL plus `graceMs`. The grace
   * period is needed because a failover extends leases.
   */
  checkExpired(
    held: readonly bigint[],
    nowMs: number,
    quietSinceMs: number,
    graceMs: number,
  ): void {
    for (const id of held) {
      const lease = this.#leases.get(id);
      if (lease === undefined) continue;
      const dueMs = Math.max(lease.lastActivityMs, quietSinceMs) + lease.ttlMs + graceMs;
      if (nowMs <= dueMs) continue;
      this.#report({
        property: "leases expire",
        text: `lease ${id} (TTL ${lease.ttlMs} ms) still exists at ${nowMs} ms, although it was last renewed at ${lease.lastActivityMs} ms`,
      });
    }
  }

  #checkGone(lease: LeaseRecord, atMs: number): void {
    if (lease.isRevokeRequested) return;
    const safeUntilMs = lease.renewedAtMs + lease.ttlMs;
    // A lease that was never acknowledged has no guaranteed lifetime.
    if (lease.renewedAtMs < 0 || atMs >= safeUntilMs) return;
    this.#report({
      property: "no early lease expiry",
      text: `lease ${lease.id} expired at ${atMs} ms, although it was renewed at ${lease.renewedAtMs} ms for ${lease.ttlMs} ms`,
    });
  }

  #lease(id: bigint): LeaseRecord {
    let lease = this.#leases.get(id);
    if (lease === undefined) {
      lease = {
        id,
        ttlMs: 0,
        renewedAtMs: -1,
        lastActivityMs: 0,
        isRevokeRequested: false,
        goneAtMs: undefined,
      };
      this.#leases.set(id, lease);
    }
    return lease;
  }
}
