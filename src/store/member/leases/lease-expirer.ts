// Proposes a leader's lease commands: revokes of expired leases, checkpoints of remaining TTLs, and
// pledges. Expiry is a revoke in the log, so all members delete the keys at the same index.
// lease/lease-deadline.ts explains why no lease is revoked before the time that its holder was
// promised.
//
// The proposals made here have no proposer, which marks them as valid only while this member leads.
// The Raft loop drops the queued ones when it steps down (`Proposals.dropLeaderProposals`).
// If they were forwarded like client proposals, a deposed leader that missed later renewals could
// revoke a live lease through its successor.

import { emptyBytes } from "../../../base/bytes.ts";
import { writeVarintBig } from "../../../base/encoding/varint.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { LeaseCheckpointRequest } from "../../../wire/generated/rpc.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { encodeLimitedPledge } from "../../lease/lease-pledge.ts";
import type { Lessor } from "../../lease/lessor.ts";
import { CommandField } from "../apply/command-field.ts";
import type { Replication } from "../loop/replication.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";

/**
 * Maximum number of revokes in flight, which bounds how long a client's write waits behind them.
 * More are proposed as these are applied.
 */
const maxRevokes = 2048;

export interface LeaseExpirerDependencies {
  readonly clock: Clock;
  readonly lessor: Lessor;
  readonly auth: AuthStore;
  readonly metrics: MemberMetrics;
}

export class LeaseExpirer {
  readonly #replica: Pick<Replication, "propose">;
  readonly #dependencies: LeaseExpirerDependencies;
  /**
   * Reusable buffer for a LeaseRevokeRequest: the tag of the id field, followed by space for the
   * varint.
   */
  readonly #revoke = Buffer.alloc(11, 0x08);

  constructor(replica: Pick<Replication, "propose">, dependencies: LeaseExpirerDependencies) {
    this.#replica = replica;
    this.#dependencies = dependencies;
  }

  /** Proposes the lease commands that are due. It is cheap when none is. */
  run(): void {
    const { clock, lessor, metrics } = this.#dependencies;
    if (!lessor.isPrimary || lessor.size === 0) return;
    const nowMs = clock.now();
    const pledge = lessor.duePledge(nowMs);
    if (pledge === "full") this.#propose(CommandField.txn, emptyBytes);
    else if (pledge) this.#propose(CommandField.txn, lessor.stamp(encodeLimitedPledge(pledge)));
    for (const id of lessor.expired(nowMs, maxRevokes)) {
      metrics.leasesExpired.value += 1;
      lessor.observer?.onExpiring(id);
      this.#propose(CommandField.leaseRevoke, this.#revoke, writeVarintBig(this.#revoke, 1, id));
    }
    const due = lessor.dueCheckpoints(nowMs);
    if (due.length === 0) return;
    const checkpoints = due.map(({ id, remainingTtl }) => ({ ID: id, remainingTTL: remainingTtl }));
    this.#propose(
      CommandField.leaseCheckpoint,
      LeaseCheckpointRequest.encode({ checkpoints }).finish(),
    );
  }

  /**
   * Proposes as the cluster's own principal, which may delete a lease's keys regardless of their
   * permissions.
   */
  #propose(field: CommandField, message: Uint8Array, end = message.length): void {
    this.#replica.propose(field, undefined, message, 0, end, this.#dependencies.auth.rootInfo);
  }
}

/**
 * Resolves when the leader has revoked the leases that were overdue at `atMs`. It gives up if revokes
 * make no progress, as on a full disk, because the member must still start.
 */
export async function untilExpired(
  replica: Pick<Replication, "proposeAsync"> & { readonly lessor: Lessor },
  atMs: number,
): Promise<void> {
  const { lessor } = replica;
  for (let size = Number.POSITIVE_INFINITY; lessor.size < size && lessor.hasExpired(atMs); ) {
    size = lessor.size;
    // An empty checkpoint changes nothing, and is applied after the revokes in flight.
    await replica.proposeAsync(CommandField.leaseCheckpoint, emptyBytes).catch(() => {});
  }
}
