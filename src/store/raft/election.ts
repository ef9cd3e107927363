// Leader election: starting a campaign, requesting votes and granting them.

import { LogLostError } from "./errors.ts";
import { makeMessage, noBytes } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import type { RaftCore } from "./raft-core.ts";

/**
 * A `transfer` election was requested by the leader, so voters take part even if they have heard
 * from it recently.
 */
export type ElectionKind = "preElection" | "election" | "transfer";

/**
 * The context that marks a vote request as part of a leadership transfer. The bytes must match
 * etcd's.
 */
const transferContext: Uint8Array = new TextEncoder().encode("CampaignTransfer");

/**
 * Starts a campaign if this member is eligible to lead and has applied all committed configuration
 * changes.
 */
export function startElection(core: RaftCore, kind: ElectionKind): void {
  if (core.role === "leader") return;
  if (!core.isPromotable()) {
    core.config.trace?.("cannot campaign: this member is not a voter or is applying a snapshot");
    return;
  }
  if (core.log.hasUnappliedConfChange()) {
    core.config.trace?.("cannot campaign: a configuration change is not applied yet");
    return;
  }
  if (maySupport(core, core.id, core.log.lastIndex(), core.log.lastTerm())) campaign(core, kind);
}

/** Returns false if a candidate's log may lack a committed entry that this member has lost. */
export function maySupport(core: RaftCore, id: bigint, index: number, term: number): boolean {
  const { doubt } = core;
  if (doubt === undefined) return true;
  const last = { index, term };
  const { kind } = doubt.judge({ id, last }, core.report(0));
  const isBestRemaining = kind === "bestRemaining" || kind === "assumed";
  if (isBestRemaining) doubt.loss.onBestRemaining?.(last);
  return kind === "complete" || isBestRemaining;
}

/** Requests a vote from every voter. The member's own vote is counted only once it is durable. */
export function campaign(core: RaftCore, kind: ElectionKind): void {
  if (kind === "preElection") core.becomePreCandidate();
  else core.becomeCandidate();
  requestVotes(core, kind, core.tracker.voters);
}

/** Asks the peers that have not answered a pre-vote again. The answers so far still count. */
export function repeatPreVote(core: RaftCore): void {
  if (core.role !== "preCandidate") return;
  const peers = core.tracker.awaitedVoters().filter((id) => id !== core.id);
  requestVotes(core, "preElection", peers);
}

function requestVotes(core: RaftCore, kind: ElectionKind, voters: readonly bigint[]): void {
  const isPreVote = kind === "preElection";
  // A pre-vote is requested for the next term, without incrementing the current one.
  const term = isPreVote ? core.term + 1 : core.term;
  const lastIndex = core.log.lastIndex();
  const lastTerm = core.log.lastTerm();
  for (const id of voters) {
    if (id === core.id) {
      const type = isPreVote ? MessageType.preVoteResp : MessageType.voteResp;
      core.send(makeMessage(type, id, core.id, term));
      continue;
    }
    const request = makeMessage(
      isPreVote ? MessageType.preVote : MessageType.vote,
      id,
      core.id,
      term,
    );
    request.index = lastIndex;
    request.logTerm = lastTerm;
    request.context = kind === "transfer" ? transferContext : noBytes;
    core.send(request);
  }
}

/**
 * Returns whether `message` is a vote request to ignore because this member has heard from a leader
 * within the election timeout (Raft thesis, section 4.2.3).
 */
export function isDisruptiveVoteRequest(core: RaftCore, message: Message): boolean {
  if (message.type !== MessageType.vote && message.type !== MessageType.preVote) return false;
  const hasLease =
    core.config.checkQuorum &&
    core.leader !== 0n &&
    core.electionElapsed < core.config.electionTick;
  return hasLease && !isTransfer(message.context);
}

/** Reports whether the context of a vote request marks a leadership transfer. */
export function isTransfer(context: Uint8Array): boolean {
  if (context.length !== transferContext.length) return false;
  return context.every((byte, i) => byte === transferContext[i]);
}

/**
 * Grants the vote of a term to the first candidate whose log is up to date. Learners vote too,
 * because a learner may not know yet that it was promoted, and its vote may be needed for a quorum.
 */
export function handleVoteRequest(core: RaftCore, message: Message): void {
  const { from, term, index, logTerm } = message;
  // The cluster has had a leader that this founder does not remember, so it may have been wiped.
  if (core.config.mayHaveRun && logTerm > 1 && core.log.lastTerm() <= 1)
    throw new LogLostError(index, core.log.lastIndex());
  const isPreVote = message.type === MessageType.preVote;
  const mayVote =
    core.vote === from ||
    (core.vote === 0n && core.leader === 0n) ||
    (isPreVote && term > core.term);
  const type = isPreVote ? MessageType.preVoteResp : MessageType.voteResp;
  const isUpToDate = core.log.isUpToDate(index, logTerm);
  if (!isUpToDate) endNeedlessDelay(core);
  if (!mayVote || !isUpToDate || !maySupport(core, from, index, logTerm)) {
    const rejection = makeMessage(type, from, 0n, core.term);
    rejection.reject = true;
    core.send(rejection);
    return;
  }
  // Reply with the request's term. After a pre-vote this member's own term is lower, and the
  // candidate would discard a response with that term as stale.
  core.send(makeMessage(type, from, 0n, term));
  if (isPreVote) return;
  core.electionElapsed = 0;
  core.vote = from;
}

/**
 * Lets a member whose disk has recovered campaign at its next tick. It has delayed its campaign in
 * favour of the others, but they have had time for two elections, and a candidate lacks its entries.
 * It may therefore have the only log that can win.
 */
function endNeedlessDelay(core: RaftCore): void {
  const { delayTicks, declinesPlainTransfers: isStillUnfit } = core.reluctance;
  const hasWaited = core.electionElapsed >= 4 * core.config.electionTick;
  if (core.role === "follower" && hasWaited && !isStillUnfit) core.electionElapsed += delayTicks;
}
