// Publishes a starting member's name and client URLs through the log. The member is ready for
// clients once these commands are applied.

import type { LoggedCommand, StateMachine } from "../apply/state-machine.ts";
import type { LeaderTracker } from "../leadership/leader-tracker.ts";
import type { RaftLoop } from "../loop/raft-loop.ts";
import { etcdStorageVersion } from "../member-status.ts";
import type { MemberAttributes } from "../replica-options.ts";
import type { Replica } from "../replica-types.ts";
import type { SnapshotExchange } from "../snapshot/snapshot-exchange.ts";

export interface PublishDependencies {
  readonly replica: Pick<Replica, "memberId" | "clusterVersion" | "isStopped" | "proposeAsync">;
  readonly stateMachine: StateMachine;
  readonly loop: Pick<RaftLoop, "isSingleMember">;
  readonly leadership: Pick<LeaderTracker, "changed">;
  readonly snapshots: Pick<SnapshotExchange, "nextInstalled">;
}

const retryMs = 200;

/**
 * Resolves when the attributes are applied on this member. A cluster member retries until it has a
 * leader and a quorum. Rejects if the member stops, or if a single member's proposal fails.
 */
export async function publishAttributes(
  attributes: MemberAttributes,
  dependencies: PublishDependencies,
): Promise<void> {
  const { replica, stateMachine, loop, leadership } = dependencies;
  const commands = stateMachine.publishCommands(replica.memberId, attributes);
  // A single member has no peer versions to wait for, so it sets the cluster version itself.
  if (loop.isSingleMember && replica.clusterVersion === "") {
    commands.push(stateMachine.versionCommand(etcdStorageVersion));
  }
  for (const command of commands) {
    while (!(await tryPropose(command, dependencies))) await leadership.changed(retryMs);
  }
}

/** Proposes a command and resolves to false if it should be proposed again. */
function tryPropose(
  [field, message]: LoggedCommand,
  { replica, loop, snapshots }: PublishDependencies,
): Promise<boolean> {
  const onFailed = (error: unknown) => {
    if (replica.isStopped || loop.isSingleMember) throw error;
    return false;
  };
  const outcome = replica.proposeAsync(field, message).then(() => true, onFailed);
  // An installed snapshot may include the entry, whose result is then never reported.
  return Promise.race([outcome, snapshots.nextInstalled().then(() => false)]);
}
