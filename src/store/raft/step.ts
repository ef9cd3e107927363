// What moves the core: ticks, and messages of others and of its storage. Terms are looked at here, then the role
// that the member has takes over.

import { stepCandidate } from "./candidate.ts";
import { leaveJointProposal } from "./confchange/conf-change.ts";
import { answerVoteRequest, ignoresElection, startElection } from "./election.ts";
import { payloadSizeOf } from "./entry-size.ts";
import { stepFollower } from "./follower.ts";
import { checkQuorum, propose, stepLeader } from "./leader.ts";
import { makeMessage } from "./make-message.ts";
import { type Message, MessageType, type Snapshot } from "./message.ts";
import type { RaftConfig } from "./raft-config.ts";
import { RaftCore } from "./raft-core.ts";
import { restoreConfig } from "./reconfigure.ts";
import { appendEmptyEntry, broadcastHeartbeat } from "./replication.ts";
import type { Entry } from "./types.ts";

/** A follower that goes on from what its storage holds. */
export function openCore(config: RaftConfig): RaftCore {
  const core = new RaftCore(config);
  const { hardState, confState } = config.storage.initialState();
  restoreConfig(core, confState);
  core.log.load(hardState, core.config.applied);
  core.term = hardState.term;
  core.vote = hardState.vote;
  core.becomeFollower(core.term, 0n);
  return core;
}

/** Tries to become the leader. */
export function startCampaign(core: RaftCore): void {
  startElection(core, core.config.preVote ? "preElection" : "election");
}

export function tick(core: RaftCore): void {
  core.electionElapsed += 1;
  if (core.role === "leader") tickLeader(core);
  else if (core.isPromotable() && core.electionElapsed >= core.randomizedElectionTick) {
    core.electionElapsed = 0;
    startCampaign(core);
  }
}

function tickLeader(core: RaftCore): void {
  core.heartbeatElapsed += 1;
  if (core.electionElapsed >= core.config.electionTick) {
    core.electionElapsed = 0;
    if (core.config.checkQuorum) checkQuorum(core);
    // It did not work out within an election timeout, so it goes on leading.
    core.leadTransferee = 0n;
  }
  // checkQuorum may have ended the leadership.
  if (core.role !== "leader" || core.heartbeatElapsed < core.config.heartbeatTick) return;
  core.heartbeatElapsed = 0;
  broadcastHeartbeat(core);
  // Its first entry was abandoned when it could not be written. Without one of its term nothing that
  // is older is committed, and no read answered, until the next proposal.
  if (core.log.lastTerm() !== core.term) appendEmptyEntry(core);
}

/** Takes a message. "dropped": a proposal that can not be taken now. */
export function step(core: RaftCore, message: Message): "dropped" | undefined {
  if (message.term > core.term) {
    if (ignoresElection(core, message)) return undefined;
    followHigherTerm(core, message);
  } else if (message.term !== 0 && message.term < core.term) {
    answerLowerTerm(core, message);
    return undefined;
  }
  switch (message.type) {
    case MessageType.hup:
      startCampaign(core);
      return undefined;
    case MessageType.storageAppendResp:
      if (message.index !== 0) core.log.unstable.stableTo(message.index, message.logTerm);
      if (message.snapshot !== undefined) snapshotApplied(core, message.snapshot);
      return undefined;
    case MessageType.storageApplyResp:
      entriesApplied(core, message.entries);
      return undefined;
    case MessageType.vote:
    case MessageType.preVote:
      answerVoteRequest(core, message);
      return undefined;
  }
  if (core.role === "leader") return stepLeader(core, message);
  return core.role === "follower" ? stepFollower(core, message) : stepCandidate(core, message);
}

function followHigherTerm(core: RaftCore, message: Message): void {
  const { type, term, from } = message;
  // A pre-vote binds nobody, and a granted one comes back with the term that it was asked for.
  if (type === MessageType.preVote) return;
  if (type === MessageType.preVoteResp && !message.reject) return;
  const isFromLeader =
    type === MessageType.app || type === MessageType.heartbeat || type === MessageType.snap;
  core.becomeFollower(term, isFromLeader ? from : 0n);
}

function answerLowerTerm(core: RaftCore, message: Message): void {
  const { type, from } = message;
  const { checkQuorum, preVote } = core.config;
  if (type === MessageType.heartbeat || type === MessageType.app) {
    // A leader of an earlier term may not learn by elections that it is over, since they are ignored
    // while it is heard; this answer tells it the term, so that this member gets a leader again.
    if (checkQuorum || preVote) core.send(makeMessage(MessageType.appResp, from));
  } else if (type === MessageType.preVote) {
    // Silence would leave a candidate behind that campaigns with a longer log and a lower term.
    const answer = makeMessage(MessageType.preVoteResp, from, 0n, core.term);
    answer.reject = true;
    core.send(answer);
  } else if (type === MessageType.storageAppendResp && message.snapshot !== undefined) {
    // Entries may have been replaced in the meantime; a snapshot is committed in every term.
    snapshotApplied(core, message.snapshot);
  }
}

function snapshotApplied(core: RaftCore, snapshot: Snapshot): void {
  const { index } = snapshot.metadata;
  core.log.unstable.stableSnapshotTo(index);
  appliedTo(core, index, []);
}

function entriesApplied(core: RaftCore, entries: readonly Entry[]): void {
  const last = entries[entries.length - 1];
  if (last === undefined) return;
  appliedTo(core, last.index, entries);
  if (core.uncommittedBytes > 0) {
    core.uncommittedBytes = Math.max(0, core.uncommittedBytes - payloadSizeOf(entries));
  }
}

function appliedTo(core: RaftCore, index: number, entries: readonly Entry[]): void {
  const applied = Math.max(index, core.log.applied);
  core.log.appliedTo(applied, entries);
  const mayLeaveJoint = core.role === "leader" && core.tracker.config.autoLeave;
  if (!mayLeaveJoint || applied < core.pendingConfIndex) return;
  // Refused only while leadership is transferred; then it is tried again with the next entry.
  propose(core, [leaveJointProposal]);
}
