// The leader's side of ReadIndex (Raft thesis, section 6.4). The leader records its commit index
// when a read arrives, and returns that index once a quorum has confirmed that it is still the
// leader.
//
// A confirmation proves that a voter was still in the leader's term at some moment after the read
// began. If a quorum was, no later leader had been elected when the read began. A follower's own
// request proves the same about that follower, if it states the term in `logTerm`. With three voters,
// the leader and that follower are a quorum, so no heartbeats are needed. The request confirms only
// itself, because any other read may have begun after it was sent. A follower that may have lost a
// vote states no term. etcd and earlier releases neither set nor read the field.

import { makeMessage } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import { jointIndex, jointVote } from "./quorum/quorum.ts";
import type { RaftCore } from "./raft-core.ts";
import { broadcastHeartbeat } from "./replication.ts";

/** Maximum number of postponed reads. Further requests are dropped, and their senders retry. */
const maxPostponed = 10_000;

/** Handles a local or forwarded read request. Its single entry carries the requester's context. */
export function requestRead(core: RaftCore, request: Message): void {
  if (request.entries.length !== 1) return;
  if (hasCommittedInTerm(core)) {
    startRound(core, request);
  } else if (core.postponedReads.length < maxPostponed) {
    // Until a leader commits an entry in its own term, its commit index may be behind that of its
    // predecessor.
    core.postponedReads.push(request);
  }
}

/**
 * Starts the postponed reads once the leader has committed an entry in its term. Call this when the
 * commit index advances.
 */
export function startPostponedReads(core: RaftCore): void {
  if (core.postponedReads.length === 0 || !hasCommittedInTerm(core)) return;
  const requests = core.postponedReads;
  core.postponedReads = [];
  for (const request of requests) startRound(core, request);
}

/**
 * Records the context in a heartbeat response, and answers the reads that a quorum has now
 * confirmed.
 */
export function confirmReads(core: RaftCore, message: Message): void {
  core.readOnly.acknowledge(message.from, message.context);
  const { voters, votersOutgoing } = core.tracker.config;
  const position = jointIndex(voters, votersOutgoing, core.readOnly.acknowledged);
  for (const read of core.readOnly.confirmTo(position)) respond(core, read.request, read.index);
}

function startRound(core: RaftCore, request: Message): void {
  const isLeaseBased = core.config.readOnlyOption === "leaseBased";
  if (isLeaseBased || isOnlyVoter(core) || isConfirmedBySender(core, request)) {
    respond(core, request, core.log.committed);
    return;
  }
  if (!core.readOnly.add(core.log.committed, request)) return;
  core.readOnly.acknowledge(core.id, core.readOnly.heartbeatContext());
  broadcastHeartbeat(core);
}

/**
 * Returns whether this member is the only voter. The second check matters because a removed leader
 * can also see a single voter.
 */
function isOnlyVoter(core: RaftCore): boolean {
  return core.tracker.isSingleton && core.tracker.isVoter(core.id);
}

function isConfirmedBySender(core: RaftCore, { from, logTerm }: Message): boolean {
  if (logTerm !== core.term) return false;
  const { voters, votersOutgoing } = core.tracker.config;
  const confirmed = new Map<bigint, boolean>().set(core.id, true).set(from, true);
  return jointVote(voters, votersOutgoing, confirmed) === "won";
}

function respond(core: RaftCore, request: Message, index: number): void {
  const context = request.entries[0]?.data;
  if (context === undefined) return;
  if (request.from === 0n || request.from === core.id) {
    core.readStates.push({ index, context });
    return;
  }
  const response = makeMessage(MessageType.readIndexResp, request.from);
  response.index = index;
  response.entries = request.entries;
  core.send(response);
}

function hasCommittedInTerm(core: RaftCore): boolean {
  return core.log.term(core.log.committed) === core.term;
}
