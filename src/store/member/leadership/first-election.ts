// Speeds up the first election after a start. Once two peers are connected there is no reason to
// wait a full election timeout, so the election timer is advanced to just short of the minimum
// timeout. If the cluster already has a leader, its heartbeat still arrives before the timer fires.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { PeerHealth } from "../../peer/types.ts";

export interface FirstElectionOptions {
  readonly initialElectionTickAdvance?: boolean;
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
}

/** The member that is waiting for its first election. */
export interface ElectingMember {
  peers(): readonly PeerHealth[];
  /** The leader's id, or 0n while no leader is known. */
  readonly leader: bigint;
}

const pollIntervalMs = 50;
/** Polling stops after this long, because the normal election timeout has passed by then. */
const maxPollMs = 5000;
/**
 * Ticks left on the election timer. A leader sends a heartbeat on every tick, so two are enough to
 * hear from it.
 */
const ticksLeft = 2;

/**
 * Polls until two peers are connected and then advances the election timer. Does nothing unless the
 * options enable it.
 */
export function advanceFirstElection(
  options: FirstElectionOptions,
  clock: Clock,
  member: ElectingMember,
  core: { tick(): void },
): Timer {
  const electionTicks = Math.round(options.electionTimeoutMs / options.heartbeatMs);
  const endMs = clock.now() + maxPollMs;
  let isStopped = !options.initialElectionTickAdvance;
  const poll = () => {
    if (isStopped || member.leader !== 0n) return;
    if (countConnected(member.peers()) > 1) {
      for (let i = 0; i < electionTicks - ticksLeft; i++) core.tick();
    } else if (clock.now() < endMs) {
      clock.setTimer(pollIntervalMs, poll, { unref: true });
    }
  };
  poll();
  return {
    cancel: () => {
      isStopped = true;
    },
  };
}

function countConnected(peers: readonly PeerHealth[]): number {
  return peers.filter((peer) => peer.activeSinceMs !== undefined).length;
}
