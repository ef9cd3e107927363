// Transfers leadership to another member before this one stops or when it cannot write its WAL. The
// cluster then does not have to wait for an election timeout.

import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { PeerHealth } from "../../peer/types.ts";
import type { RawNode } from "../../raft/raw-node.ts";

export interface TransferLeadershipDependencies {
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  readonly raw: Pick<RawNode, "status" | "role" | "leader">;
  readonly peers: readonly PeerHealth[];
  transferTo(id: bigint): void;
}

const pollIntervalMs = 5;
/**
 * Extra wait for proposals that are in flight to this member, or from this member to the new
 * leader.
 */
const lingerMs = 50;

/**
 * Transfers leadership to the connected voter with the longest log. Resolves when another member
 * leads or after one election timeout. Resolves immediately if no other voter is connected.
 */
export async function transferLeadership(
  dependencies: TransferLeadershipDependencies,
): Promise<void> {
  const { clock, electionTimeoutMs, raw, peers } = dependencies;
  const status = raw.status();
  const active = new Set<bigint>();
  for (const peer of peers) if (peer.activeSinceMs !== undefined) active.add(peer.id);
  const [best] = status.progress
    .filter((one) => one.id !== status.id && !one.isLearner && active.has(one.id))
    .sort((a, b) => b.match - a.match);
  if (best === undefined) return;
  dependencies.transferTo(best.id);
  const deadlineMs = clock.now() + electionTimeoutMs;
  // Until the new leader is known, other members may still forward proposals here.
  const isSuccessorKnown = () => raw.role !== "leader" && raw.leader !== 0n;
  while (!isSuccessorKnown() && clock.now() < deadlineMs) await delay(clock, pollIntervalMs);
  await delay(clock, lingerMs);
}
