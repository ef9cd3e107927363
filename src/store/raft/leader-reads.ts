// The leader's side of ReadIndex (Raft thesis, section 6.4). The leader records its commit index
// when a read arrives, and returns that index once a quorum has confirmed that it is still the
// leader.

import { makeMessage } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import { jointIndex } from "./quorum/quorum.ts";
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
  if (core.config.readOnlyOption === "leaseBased" || isOnlyVoter(core)) {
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
