// Switches the core to a new configuration, which comes from an applied change, a snapshot or
// storage at startup.

import { assert } from "../../base/assert.ts";
import { applyChange, restore } from "./confchange/changer.ts";
import type { MembershipChange } from "./confchange/conf-change.ts";
import type { ConfState, Snapshot } from "./message.ts";
import type { RaftCore } from "./raft-core.ts";
import { broadcastAppend, maybeCommit, sendAppend } from "./replication.ts";

/**
 * Applies a committed configuration change. The caller must have validated it, so an invalid change
 * fails an assertion.
 */
export function applyMembershipChange(core: RaftCore, change: MembershipChange): ConfState {
  const result = applyChange(core.tracker.config, change);
  assert("config" in result, `cannot apply the configuration change: ${reasonOf(result)}`);
  core.tracker.change(result, core.log.lastIndex());
  updateLeaderForConfig(core);
  return core.tracker.config;
}

/** Installs a configuration from storage or from a snapshot, discarding all progress. */
export function restoreConfig(core: RaftCore, confState: ConfState): void {
  const result = restore(confState);
  assert("config" in result, `cannot restore the configuration: ${reasonOf(result)}`);
  core.tracker.restart(result.config, core.log.lastIndex());
}

function reasonOf(result: object): string {
  return "refused" in result ? String(result.refused) : "";
}

/** Updates the leader's state after a configuration change. */
function updateLeaderForConfig(core: RaftCore): void {
  if (core.role !== "leader") return;
  const { tracker } = core;
  const own = tracker.progress(core.id);
  if (own === undefined || own.isLearner) {
    if (core.config.stepDownOnRemoval) core.becomeFollower(core.term, 0n);
    return;
  }
  if (maybeCommit(core)) {
    // The new quorum has committed more entries, so notify the followers.
    broadcastAppend(core);
  } else {
    // Probe new members now instead of waiting for the next heartbeat or proposal.
    for (const progress of tracker.all) {
      if (progress.id !== core.id) sendAppend(core, progress, false);
    }
  }
  if (core.leadTransferee !== 0n && !tracker.isVoter(core.leadTransferee)) core.leadTransferee = 0n;
}

/**
 * Replaces the log and configuration with a snapshot from the leader. Returns "ignored" if the
 * snapshot is stale, excludes this member or is already covered by the log. Returns "deferred" if
 * it cannot be installed yet.
 */
export function restoreSnapshot(
  core: RaftCore,
  snapshot: Snapshot,
): "restored" | "ignored" | "deferred" {
  const { index, term, confState } = snapshot.metadata;
  if (index <= core.log.committed) return "ignored";
  const { voters, learners, votersOutgoing } = confState;
  if (![voters, learners, votersOutgoing].some((ids) => ids.includes(core.id))) {
    core.config.trace?.(`ignoring snapshot ${index}: this member is not in its configuration`);
    return "ignored";
  }
  if (core.log.matches(index, term)) {
    core.log.commitTo(index);
    return "ignored";
  }
  if (core.log.isApplyingConfChange()) {
    // The pending change would otherwise be applied on top of the snapshot's newer configuration.
    core.config.trace?.(`ignoring snapshot ${index}: a configuration change is being applied`);
    return "deferred";
  }
  core.log.restore(snapshot);
  restoreConfig(core, confState);
  core.config.trace?.(`replaced the log with snapshot ${index}`);
  return "restored";
}
