// Message handling for the leader. It accepts proposals and read requests, and updates each
// follower's progress from its responses.

import { decodeMembershipChange, type MembershipChange } from "./confchange/conf-change.ts";
import { confirmReads, requestRead, startPostponedReads } from "./leader-reads.ts";
import { makeMessage, noBytes } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import type { RaftCore } from "./raft-core.ts";
import {
  appendProposals,
  broadcastAppend,
  broadcastHeartbeat,
  maybeCommit,
  repeatProbe,
  sendAppend,
} from "./replication.ts";
import type { Progress } from "./tracker/progress.ts";
import { EntryType, type Proposal } from "./types.ts";

const emptyProposal: Proposal = { type: EntryType.normal, data: noBytes };

export function stepLeader(core: RaftCore, message: Message): "dropped" | undefined {
  switch (message.type) {
    case MessageType.beat:
      broadcastHeartbeat(core);
      return undefined;
    case MessageType.checkQuorum:
      checkQuorum(core);
      return undefined;
    case MessageType.prop:
      return propose(core, message.entries);
    case MessageType.readIndex:
      requestRead(core, message);
      return undefined;
  }
  const progress = core.tracker.progress(message.from);
  if (progress === undefined) return undefined;
  switch (message.type) {
    case MessageType.appResp:
      progress.recentActive = true;
      if (message.reject) handleAppendRejected(core, progress, message);
      else handleAppendAccepted(core, progress, message.index);
      break;
    case MessageType.heartbeatResp:
      handleHeartbeatResponse(core, progress, message);
      break;
    case MessageType.snapStatus:
      handleSnapshotStatus(progress, !message.reject);
      break;
    case MessageType.unreachable:
      // The pipelined appends were probably lost.
      if (progress.state === "replicate") progress.becomeProbe();
      // This leader may stop before its next quorum check, as in the shutdown of a whole cluster.
      if (progress.match === 0 || message.reject) recordAbsence(core, progress);
      break;
    case MessageType.transferLeader:
      transferLeadership(core, progress, message.index);
      break;
  }
  return undefined;
}

/** Steps down if the leader has not heard from a quorum since the last check, or cannot count one. */
export function checkQuorum(core: RaftCore): void {
  for (const progress of core.tracker.all) {
    if (!progress.recentActive) recordAbsence(core, progress);
  }
  if (!core.tracker.isQuorumActive()) {
    core.config.trace?.("stepping down: the leader has not heard from a quorum");
    core.becomeFollower(core.term, 0n);
  } else if (core.absences.isStuck()) {
    core.config.trace?.("stepping down: the leader cannot record that a voter has returned");
    core.becomeFollower(core.term, 0n);
  }
  for (const progress of core.tracker.all) {
    if (progress.id === core.id) continue;
    progress.recentActive = false;
  }
}

function recordAbsence(core: RaftCore, { id, match, isLearner }: Progress): void {
  if (core.config.absences && !isLearner) core.absences.onSilent(core.term, id, match);
}

/**
 * Appends proposals to the leader's log and broadcasts them. Returns "dropped" if the leader cannot
 * accept them now.
 */
export function propose(core: RaftCore, proposals: readonly Proposal[]): "dropped" | undefined {
  if (proposals.length === 0) return "dropped";
  // A leader that was removed from the configuration may still lead, but it accepts no proposals.
  if (core.tracker.progress(core.id) === undefined) return "dropped";
  if (core.leadTransferee !== 0n) return "dropped";
  const checked = checkConfChanges(core, proposals);
  if (checked === "dropped" || !appendProposals(core, checked)) return "dropped";
  broadcastAppend(core);
  return undefined;
}

/**
 * Replaces each configuration change that is not allowed now with an empty entry. This check is
 * best effort, because validity depends on the configuration at the time the entry is applied.
 */
function checkConfChanges(
  core: RaftCore,
  proposals: readonly Proposal[],
): readonly Proposal[] | "dropped" {
  let checked: Proposal[] | undefined;
  for (let i = 0; i < proposals.length; i++) {
    const proposal = proposals[i] as Proposal;
    if (proposal.type === EntryType.normal) continue;
    const change = decode(proposal);
    if (change === undefined) return "dropped";
    const reason = confChangeProblem(core, change);
    if (reason === undefined || core.config.disableConfChangeValidation) {
      core.pendingConfIndex = core.log.lastIndex() + i + 1;
      continue;
    }
    core.config.trace?.(`ignoring a configuration change: ${reason}`);
    checked ??= [...proposals];
    checked[i] = emptyProposal;
  }
  return checked ?? proposals;
}

/**
 * Decodes a configuration change. Returns undefined for invalid bytes instead of throwing, because
 * another member may have sent them.
 */
function decode(proposal: Proposal): MembershipChange | undefined {
  try {
    return decodeMembershipChange(proposal.type, proposal.data);
  } catch {
    return undefined;
  }
}

function confChangeProblem(core: RaftCore, change: MembershipChange): string | undefined {
  if (core.pendingConfIndex > core.log.applied) {
    return `entry ${core.pendingConfIndex} may be an unapplied configuration change`;
  }
  const leaves = change.changes.length === 0;
  if (core.tracker.isJoint && !leaves) return "the joint configuration must be left first";
  if (!core.tracker.isJoint && leaves) return "there is no joint configuration to leave";
  return undefined;
}

/**
 * Moves `next` back after a rejected append. The hint gives the follower's last index that can
 * match, and its term there. The leader skips all of its own entries with a higher term, so it
 * needs about one probe per term instead of one per entry.
 */
function handleAppendRejected(core: RaftCore, progress: Progress, message: Message): void {
  const { logTerm, rejectHint } = message;
  const hint = logTerm > 0 ? core.log.lastPossibleMatch(rejectHint, logTerm).index : rejectHint;
  if (!progress.reject(message.index, hint)) return;
  if (progress.state === "replicate") progress.becomeProbe();
  sendAppend(core, progress, true);
}

function handleAppendAccepted(core: RaftCore, progress: Progress, index: number): void {
  const hasAdvanced = progress.acknowledge(index);
  if (!hasAdvanced && !(progress.match === index && progress.state === "probe")) return;
  if (progress.state === "probe") {
    progress.becomeReplicate();
  } else if (progress.state === "replicate") {
    progress.inflights.freeUpTo(index);
  } else if (progress.match + 1 >= core.log.firstIndex()) {
    // The follower has caught up to the leader's retained log, with or without the snapshot, so
    // replication can resume.
    progress.becomeProbe();
    progress.becomeReplicate();
  }
  const isFollower = progress.id !== core.id;
  if (maybeCommit(core)) {
    startPostponedReads(core);
    broadcastAppend(core);
  } else if (isFollower && progress.canBumpCommit(core.log.committed)) {
    sendAppend(core, progress, true);
  }
  if (isFollower) {
    // The acknowledgement may have freed several slots in the in-flight window.
    while (sendAppend(core, progress, false));
  }
  if (progress.id === core.leadTransferee && progress.match === core.log.lastIndex()) {
    if (hasAdvanced && core.config.extendsTransfers) core.electionElapsed = 0;
    sendTimeoutNow(core);
  }
}

function handleHeartbeatResponse(core: RaftCore, progress: Progress, message: Message): void {
  progress.recentActive = true;
  const isProbeInFlight = progress.state === "probe" && progress.appendsPaused;
  progress.appendsPaused = false;
  if (isProbeInFlight && core.config.omitsRedundantMessages) repeatProbe(core, progress);
  else if (progress.match < core.log.lastIndex() || progress.state === "probe") {
    sendAppend(core, progress, true);
  }
  if (core.config.readOnlyOption === "safe" && message.context.length > 0) {
    confirmReads(core, message);
  }
}

/**
 * Handles the outcome of a snapshot transfer. Appends stay paused until the follower acknowledges
 * the snapshot or a heartbeat.
 */
function handleSnapshotStatus(progress: Progress, wasDelivered: boolean): void {
  if (progress.state !== "snapshot") return;
  if (!wasDelivered) progress.snapshotFailed();
  progress.becomeProbe();
  progress.appendsPaused = true;
}

/**
 * Starts a leadership transfer. Once the target's log is up to date, the leader sends it
 * MsgTimeoutNow.
 */
function transferLeadership(core: RaftCore, progress: Progress, stallMs: number): void {
  if (progress.isLearner || core.leadTransferee === progress.id) return;
  core.leadTransferee = 0n;
  if (progress.id === core.id) return;
  core.config.trace?.(`transferring leadership to ${progress.id.toString(16)}`);
  // The transfer is aborted if it takes longer than one election timeout.
  core.electionElapsed = 0;
  core.leadTransferee = progress.id;
  core.transferStallMs = stallMs;
  if (progress.match === core.log.lastIndex()) sendTimeoutNow(core);
  else sendAppend(core, progress, true);
}

function sendTimeoutNow(core: RaftCore): void {
  const message = makeMessage(MessageType.timeoutNow, core.leadTransferee);
  message.index = core.transferStallMs;
  core.send(message);
}
