// What a leader proposes for its leases on its own account: its pledge, the ends of those whose time is over, and
// checkpoints. Nobody is told of these proposals, so a member that leads no more never hands them on.

import { emptyBytes } from "../../../base/bytes.ts";
import { writeVarintBig } from "../../../base/encoding/varint.ts";
import { LeaseCheckpointRequest } from "../../../wire/generated/rpc.ts";
import type { ReplicaDependencies } from "../replica-options.ts";
import { CommandField, type Replica } from "../replica-types.ts";

/** Revokes under way at a time: what another's write may have to wait for. More follow as these are applied. */
const maxRevokes = 2048;

type LeaseUpkeepDependencies = Pick<ReplicaDependencies, "clock" | "lessor" | "auth" | "metrics">;

export class LeaseUpkeep {
  readonly #replica: Pick<Replica, "propose">;
  readonly #parts: LeaseUpkeepDependencies;
  /** A LeaseRevokeRequest: the tag of its id, and room for that. */
  readonly #revoke = Buffer.alloc(11, 0x08);

  constructor(replica: Pick<Replica, "propose">, parts: LeaseUpkeepDependencies) {
    this.#replica = replica;
    this.#parts = parts;
  }

  /** Cheap when nothing is due. */
  run(): void {
    const { clock, lessor, metrics } = this.#parts;
    if (!lessor.isPrimary || lessor.size === 0) return;
    const nowMs = clock.now();
    if (lessor.isPledgeDue(nowMs)) this.#propose(CommandField.txn, emptyBytes);
    for (const id of lessor.expired(nowMs, maxRevokes)) {
      metrics.leasesExpired.value += 1;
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

  /** Whoever's keys hang on a lease: the cluster itself asks. */
  #propose(field: CommandField, message: Uint8Array, end = message.length): void {
    this.#replica.propose(field, undefined, message, 0, end, this.#parts.auth.ownInfo);
  }
}
