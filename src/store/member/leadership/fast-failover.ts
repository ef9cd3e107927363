// Fast failover: elects a new leader without waiting for the election timeout when the leader's
// process has exited.
//
// A follower normally waits one to two election timeouts, because it cannot tell a dead leader from
// a slow one. When the process exits and its machine stays up, there is a better signal. The kernel
// closes the leader's connections and refuses new ones. The steps are:
//
// 1. The transport redials the leader and calls `onGone` when every one of its addresses refuses
//    the connection.
// 2. Each follower forgets the leader. This matters because a member that has recently heard from a
//    leader ignores vote requests (CheckQuorum).
// 3. After `firstCampaignDelayMs`, the remaining voters campaign in the order of their ids,
//    `campaignIntervalMs` apart. A voter whose disk has just stalled leaves the election to the others.
// 4. Each voter repeats its pre-vote until it knows a leader, because a member that notices the exit
//    late ignores the first one. The answers so far still count. The interval grows to `maxBackoffMs`,
//    so a cluster without a quorum stays quiet.
// 5. A new term means that an election is in progress, and no voter campaigns against it. Only a candidate
//    can tell when the voting is over. It then allows as much time again for a winner to appear. If
//    none does, the vote was split, and the candidates return to step 3 with that time between them.
//
// Without PreVote, a voter campaigns only once, because each further campaign would start a new term.
//
// Invariant: the signal affects only when an election starts, never who may win it. Forgetting the
// leader changes neither the term nor the vote, and the campaign follows the normal Raft rules. A
// false alarm is therefore safe. With PreVote (the default) it is also harmless, because the
// members that still hear from the leader do not grant the pre-vote and the term stays the same.
//
// Lease-based reads are the exception. They depend on followers not voting for a full election
// timeout, so in that mode the core ignores `forgetLeader` and the campaign is skipped. Forcing an
// election there could let a live leader serve stale reads.
//
// Two simpler designs are worse. If all followers campaigned at once, they would split the vote,
// because they see the exit at the same moment. A shorter election timeout would depose a healthy
// leader whenever it or the network is slow.
//
// A paused process, a dead machine or a partition refuses no connections. Those cases still take
// the election timeout.

import type { Clock } from "../../../io/time/clock.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { PeerReports } from "../service/peer-reports.ts";

export interface FastFailoverDependencies {
  readonly memberId: bigint;
  readonly clock: Clock;
  readonly reports: Pick<PeerReports, "voters">;
  /** Runs an action and processes the core's output, unless the member has stopped. */
  readonly loop: { withCore(action: (raw: RawNode) => void): void };
}

/** Gives the other members time to notice the exit. Until they do, they ignore vote requests. */
const firstCampaignDelayMs = 30;
/**
 * Delay between the campaigns of successive voters. It allows for a few round trips and disk
 * writes.
 */
const campaignIntervalMs = 60;
/** A voter waits this share of the time since its first pre-vote before it repeats it. */
const backoffShare = 0.25;
const maxBackoffMs = 1000;

/**
 * Handles the transport's report that nothing listens at a member's addresses. Does nothing
 * unless that member is the leader.
 */
export function failOverFrom(id: bigint, dependencies: FastFailoverDependencies): void {
  dependencies.loop.withCore((raw) => {
    if (id !== raw.leader || raw.role !== "follower") return;
    raw.forgetLeader();
    const others = raw.confState.voters.filter((voter) => voter !== id);
    const rank = others.indexOf(dependencies.memberId);
    const delayMs = firstCampaignDelayMs + rank * campaignIntervalMs;
    const roundMs = others.length * campaignIntervalMs;
    if (rank >= 0) campaignUntilLed({ term: raw.term, rank, delayMs, roundMs }, dependencies);
  });
}

interface Schedule {
  /** The term that has no leader. */
  readonly term: number;
  /** This member's position among the remaining voters. */
  readonly rank: number;
  /** The time until its first campaign. */
  readonly delayMs: number;
  /** The shortest time between two of its pre-votes. */
  readonly roundMs: number;
}

function campaignUntilLed(schedule: Schedule, dependencies: FastFailoverDependencies): void {
  const { clock, loop, memberId } = dependencies;
  const { term, rank, delayMs, roundMs } = schedule;
  const firstMs = clock.now() + delayMs;
  let askedMs = clock.now();
  const wait = (ms: number) => clock.setTimer(ms, () => loop.withCore(takeTurn), { unref: true });
  const takeTurn = (raw: RawNode): void => {
    if (raw.leader !== 0n) return;
    const nowMs = clock.now();
    if (raw.role === "preCandidate" || raw.term === term) {
      askedMs = nowMs;
      if (raw.role === "preCandidate") raw.repeatPreVote();
      else if (raw.campaignDelayTicks === 0) raw.campaign();
    } else if (
      raw.usesPreVote &&
      raw.status().vote === memberId &&
      !awaitsVotes(raw, dependencies)
    ) {
      const next = { ...schedule, term: raw.term, delayMs: (rank + 1) * (nowMs - askedMs) };
      return campaignUntilLed(next, dependencies);
    }
    const backoffMs = Math.min(backoffShare * (nowMs - firstMs), maxBackoffMs);
    if (raw.usesPreVote) wait(Math.max(roundMs, backoffMs));
  };
  wait(delayMs);
}

/** Returns true if this member is a candidate, and a voter that may be running has not answered it. */
function awaitsVotes(raw: RawNode, { reports }: FastFailoverDependencies): boolean {
  const isGone = (id: bigint) => reports.voters.some((peer) => peer.id === id && peer.isGone);
  return raw.role === "candidate" && !raw.awaitedVoters.every(isGone);
}
