// The leader's side of log replication: appending proposals, sending appends within each follower's
// window, sending snapshots and heartbeats, and advancing the commit index.

import { assert } from "../../base/assert.ts";
import { payloadSizeOf } from "./entry-size.ts";
import type { Backlog } from "./log-storage.ts";
import { makeMessage, noEntries } from "./make-message.ts";
import { MessageType } from "./message.ts";
import type { RaftCore } from "./raft-core.ts";
import type { Progress } from "./tracker/progress.ts";
import { type Entry, EntryType, type Proposal } from "./types.ts";

/**
 * Appends proposals to the leader's log and queues the leader's own acknowledgement for when they
 * are durable. Returns false if they would exceed the limit on uncommitted bytes. Empty proposals
 * are always accepted.
 */
export function appendProposals(core: RaftCore, proposals: readonly Proposal[]): boolean {
  const bytes = payloadSizeOf(proposals);
  const limit = core.config.maxUncommittedEntriesSize;
  if (core.uncommittedBytes > 0 && bytes > 0 && core.uncommittedBytes + bytes > limit) {
    core.config.trace?.(
      `dropped ${bytes} bytes of proposals: the limit on uncommitted entries is reached`,
    );
    return false;
  }
  core.uncommittedBytes += bytes;
  const acknowledgement = makeMessage(MessageType.appResp, core.id);
  acknowledgement.index = core.log.appendProposals(core.term, proposals);
  core.send(acknowledgement);
  return true;
}

/** Appends the no-op entry that starts a leader's term. */
export function appendEmptyEntry(core: RaftCore): void {
  const appended = appendProposals(core, [{ type: EntryType.normal, data: new Uint8Array(0) }]);
  assert(appended, "an empty entry must always be accepted");
}

/**
 * Commits the highest index that a quorum has stored, if that entry is from the current term (Raft
 * paper, section 5.4.2). Returns true if the commit index advanced, and the caller then notifies
 * the followers.
 */
export function maybeCommit(core: RaftCore): boolean {
  return core.log.maybeCommit(core.tracker.committed(), core.term);
}

export function broadcastAppend(core: RaftCore): void {
  for (const progress of core.tracker.all) {
    if (progress.id !== core.id) sendAppend(core, progress, true);
  }
}

/**
 * Sends the next entries or a snapshot to one follower, unless it is paused. With `sendIfEmpty`, it
 * also sends an append without entries, which carries the commit index. Returns whether it sent a
 * message.
 */
export function sendAppend(core: RaftCore, progress: Progress, sendIfEmpty: boolean): boolean {
  if (progress.isPaused) return false;
  const { log } = core;
  const previous = progress.next - 1;
  const previousTerm = log.term(previous);
  if (previousTerm === undefined || progress.state === "probe") {
    const { backlog } = log.storage;
    if (backlog?.holds(progress.id, previous))
      return sendBacklog(core, progress, backlog, sendIfEmpty);
  }
  if (previousTerm === undefined) return sendSnapshot(core, progress);
  // When the window is full, send only an empty append. If all in-flight appends were lost, the
  // follower's rejection shows where to resume.
  const hasWindowSpace = progress.state !== "replicate" || !progress.inflights.isFull;
  const entries = hasWindowSpace
    ? log.entriesFrom(progress.next, core.config.maxSizePerMsg)
    : noEntries;
  if ((entries === undefined || entries.length === 0) && !sendIfEmpty) return false;
  if (entries === undefined) return sendSnapshot(core, progress);
  sendEntries(core, progress, previousTerm, entries);
  return true;
}

/**
 * Repeats an unanswered probe without its entries. The first one may only be slow, and a full copy for
 * every heartbeat response would saturate a narrow link.
 */
export function repeatProbe(core: RaftCore, progress: Progress): void {
  const previousTerm = core.log.term(progress.next - 1);
  if (previousTerm === undefined) {
    sendAppend(core, progress, true);
    return;
  }
  sendEntries(core, progress, previousTerm, noEntries);
  progress.appendsPaused = true;
}

/**
 * Sends backlog entries to a follower that catches up after a snapshot. Probes carry no entries
 * here. A probe is repeated at every heartbeat while the follower installs the snapshot, and the
 * duplicate entries would saturate the link.
 */
function sendBacklog(
  core: RaftCore,
  progress: Progress,
  backlog: Backlog,
  sendIfEmpty: boolean,
): boolean {
  const previousTerm =
    core.log.term(progress.next - 1) ?? core.log.storage.pastTerm(progress.next - 1);
  if (previousTerm === undefined) return sendSnapshot(core, progress);
  const isProbe = progress.state === "probe";
  const entries =
    isProbe || progress.inflights.isFull
      ? noEntries
      : backlog.entries(progress.id, progress.next, core.config.maxSizePerMsg);
  if (entries === undefined || (entries.length === 0 && !sendIfEmpty)) return false;
  sendEntries(core, progress, previousTerm, entries);
  if (isProbe) progress.appendsPaused = true;
  return true;
}

function sendEntries(
  core: RaftCore,
  progress: Progress,
  previousTerm: number,
  entries: readonly Entry[],
): void {
  const message = makeMessage(MessageType.app, progress.id);
  message.index = progress.next - 1;
  message.logTerm = previousTerm;
  message.entries = entries;
  message.commit = core.log.committed;
  core.send(message);
  progress.sentEntries(entries.length, payloadSizeOf(entries));
  progress.sentCommit(core.log.committed);
}

/**
 * Sends a snapshot, unless the follower is inactive. A transfer to a member that is down could pin
 * the snapshot for a long time.
 */
function sendSnapshot(core: RaftCore, progress: Progress): boolean {
  if (!progress.recentActive) return false;
  const snapshot = core.log.snapshot();
  if (snapshot === undefined) {
    core.config.trace?.(`no snapshot is available for ${progress.id.toString(16)} yet`);
    return false;
  }
  const { index } = snapshot.metadata;
  assert(index > 0, "cannot send an empty snapshot");
  core.config.trace?.(`sending snapshot ${index} to ${progress.id.toString(16)}`);
  progress.becomeSnapshot(index);
  const message = makeMessage(MessageType.snap, progress.id);
  message.snapshot = snapshot;
  core.send(message);
  return true;
}

/**
 * Sends a heartbeat with the pending read context to every follower. Its commit index is capped at
 * the follower's match index.
 */
export function broadcastHeartbeat(core: RaftCore): void {
  const context = core.readOnly.heartbeatContext();
  for (const progress of core.tracker.all) {
    if (progress.id !== core.id) sendHeartbeat(core, progress, context);
  }
}

/**
 * Sends the heartbeats of one heartbeat interval. It may skip a follower that has acknowledged an
 * entry which was appended during that interval. The append has restarted the follower's election
 * timer, and the acknowledgement counts for the quorum check. A follower then hears nothing for at
 * most two intervals, so this needs an election timeout that is well above that.
 */
export function broadcastPeriodicHeartbeat(core: RaftCore): void {
  const { omitsRedundantMessages, electionTick, heartbeatTick } = core.config;
  const context = core.readOnly.heartbeatContext();
  const maySkip =
    omitsRedundantMessages && context.length === 0 && electionTick >= 5 * heartbeatTick;
  for (const progress of core.tracker.all) {
    if (progress.id === core.id) continue;
    const isCurrent = progress.match > core.lastIndexAtHeartbeat && !progress.isPaused;
    if (!(maySkip && isCurrent && progress.state === "replicate"))
      sendHeartbeat(core, progress, context);
  }
  core.lastIndexAtHeartbeat = core.log.lastIndex();
}

function sendHeartbeat(core: RaftCore, progress: Progress, context: Uint8Array): void {
  const message = makeMessage(MessageType.heartbeat, progress.id);
  message.commit = Math.min(progress.match, core.log.committed);
  message.context = context;
  core.send(message);
  progress.sentCommit(message.commit);
}
