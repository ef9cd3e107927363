// What a leader proposes for its leases on its own account: its pledge, the ends of those whose time is over, and
// checkpoints. Nobody is told of these proposals, so a member that leads no more never hands them on.

import { emptyBytes } from "../../base/bytes.ts";
import { LeaseCheckpointRequest, LeaseRevokeRequest } from "../../wire/generated/rpc.ts";
import type { ReplicaParts } from "../replica-options.ts";
import { CommandField, type Replica } from "../replica-types.ts";

/** Revokes under way at a time: what another's write may have to wait for. More follow as these are applied. */
const revokesMax = 512;

type LeaseUpkeepParts = Pick<ReplicaParts, "clock" | "lessor" | "auth" | "metrics">;

export class LeaseUpkeep {
  readonly #replica: Pick<Replica, "propose">;
  readonly #parts: LeaseUpkeepParts;

  constructor(replica: Pick<Replica, "propose">, parts: LeaseUpkeepParts) {
    this.#replica = replica;
    this.#parts = parts;
  }

  /** Cheap when nothing is due. */
  run(): void {
    const { clock, lessor, metrics } = this.#parts;
    if (!lessor.isPrimary || lessor.size === 0) return;
    const nowMs = clock.now();
    if (lessor.isPledgeDue(nowMs)) this.#propose(CommandField.txn, emptyBytes);
    for (const ID of lessor.expired(nowMs, revokesMax)) {
      metrics.leasesExpired.value += 1;
      this.#propose(CommandField.leaseRevoke, LeaseRevokeRequest.encode({ ID }).finish());
    }
    const due = lessor.dueCheckpoints(nowMs);
    if (due.length === 0) return;
    const checkpoints = due.map(({ id, remainingTtl }) => ({ ID: id, remainingTTL: remainingTtl }));
    this.#propose(
      CommandField.leaseCheckpoint,
      LeaseCheckpointRequest.encode({ checkpoints }).finish(),
    );
  }

  /** Whoever's keys hang on a lease: the cluster itself asks. */
  #propose(field: CommandField, message: Uint8Array): void {
    this.#replica.propose(field, undefined, message, 0, message.length, this.#parts.auth.ownInfo);
  }
}
