// Leadership handed to another member before this one stops, so that the others need not wait for an
// election.

import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { PeerHealth } from "../../peer/types.ts";
import type { RaftStatus } from "../../raft/ready.ts";

export interface HandOverDependencies {
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  readonly status: RaftStatus;
  readonly peers: readonly PeerHealth[];
  transferTo(id: bigint): void;
  /** Until then others may still send their proposals here. */
  isSuccessorKnown(): boolean;
}

const lookMs = 5;
/** For proposals that are on their way here, or from here to the successor. */
const lingerMs = 50;

/** Resolves when another member leads, or after an election timeout; at once when there is nobody to take over. */
export async function handOver(parts: HandOverDependencies): Promise<void> {
  const { clock, electionTimeoutMs, status, peers } = parts;
  const active = new Set<bigint>();
  for (const peer of peers) if (peer.activeSinceMs !== undefined) active.add(peer.id);
  const [best] = status.progress
    .filter((one) => one.id !== status.id && !one.isLearner && active.has(one.id))
    .sort((a, b) => b.match - a.match);
  if (best === undefined) return;
  parts.transferTo(best.id);
  const deadlineMs = clock.now() + electionTimeoutMs;
  while (!parts.isSuccessorKnown() && clock.now() < deadlineMs) await delay(clock, lookMs);
  await delay(clock, lingerMs);
}
