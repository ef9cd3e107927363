// Publishes a starting member's name and client URLs through the log. The member is ready for
// clients once these commands are applied.
//
// Raft does not report a proposal that is lost on its way to the leader, or with the leader. Waiting
// for the request timeout would keep the member closed for seven election timeouts by default. The
// commands are idempotent, so they are repeated as soon as a loss is likely. The earlier attempts
// stay in flight, because they may only be slow.

import { StatusError } from "../../../base/status.ts";
import { storageVersion } from "../../../base/versions.ts";
import { EtcdErrors, isEtcdError } from "../../../wire/errors.ts";
import type { LoggedCommand, StateMachine } from "../apply/state-machine.ts";
import type { RaftLoop } from "../loop/raft-loop.ts";
import type { Replication } from "../loop/replication.ts";
import type { SnapshotExchange } from "../state-transfer/snapshot-exchange.ts";
import { checkPeerVersions, type PeerVersionsDependencies } from "./peer-versions.ts";

/** The attributes that a member publishes to the cluster. */
export interface MemberAttributes {
  readonly name: string;
  readonly clientUrls: readonly string[];
}

export interface PublishDependencies extends PeerVersionsDependencies {
  readonly replica: Pick<Replication, "memberId" | "isStopped" | "proposeAsync" | "canReadNow"> & {
    readonly clusterVersion: string;
  };
  readonly disk: { readonly hasFlushFailed: boolean; readonly isLogFull?: boolean };
  readonly stateMachine: StateMachine;
  readonly loop: Pick<RaftLoop, "isSingleMember">;
  readonly snapshots: Pick<SnapshotExchange, "onInstalled">;
}

const retryMs = 200;

/**
 * Resolves when the attributes are applied on this member. A cluster member retries until it has a
 * leader and a quorum. Rejects if the member stops, if a peer is too old, or if a single member's
 * proposal fails for any reason other than a full disk or a flush that is still in progress.
 *
 * A single member has applied its whole log already. If its disk is full, this resolves at once and
 * the attributes are published when there is space.
 */
export async function publishAttributes(
  attributes: MemberAttributes,
  dependencies: PublishDependencies,
): Promise<void> {
  const { replica, stateMachine, loop } = dependencies;
  if (!loop.isSingleMember) await checkPeerVersions(dependencies);
  const commands = stateMachine.publishCommands(replica.memberId, attributes);
  // A single member has no peer versions to wait for, so it sets the cluster version itself.
  if (loop.isSingleMember && replica.clusterVersion === "") {
    commands.push(stateMachine.versionCommand(storageVersion));
  }
  await new Promise<void>((resolve, reject) => {
    const onFullDisk = () => replica.canReadNow() && resolve();
    const publishAll = async () => {
      for (const command of commands) await proposeUntilApplied(command, dependencies, onFullDisk);
    };
    publishAll().then(resolve, reject);
  });
}

/** Repeats a proposal until any attempt is applied. Only the latest attempt can cause a repeat. */
async function proposeUntilApplied(
  [field, message]: LoggedCommand,
  dependencies: PublishDependencies,
  onFullDisk: () => void,
): Promise<void> {
  const { replica, loop, leadership, snapshots, disk } = dependencies;
  let isApplied = false;
  let endLatestAttempt: () => void;
  const onApplied = () => {
    isApplied = true;
    endLatestAttempt();
  };
  while (!isApplied) {
    // Each attempt would only be discarded, with a warning.
    while (loop.isSingleMember && disk.isLogFull && !replica.isStopped) {
      onFullDisk();
      await leadership.changed(retryMs);
    }
    await new Promise<void>((endAttempt, reject) => {
      endLatestAttempt = endAttempt;
      replica.proposeAsync(field, message).then(onApplied, (error: unknown) => {
        // The replay can leave so many unflushed changes that writes are refused until a flush.
        const isBusy =
          error instanceof StatusError && isEtcdError(error, EtcdErrors.tooManyRequests);
        const isFull = error instanceof StatusError && isEtcdError(error, EtcdErrors.noSpace);
        if (isFull && loop.isSingleMember) onFullDisk();
        const isFinal = !isFull && (!isBusy || disk.hasFlushFailed);
        if (replica.isStopped || (loop.isSingleMember && isFinal)) reject(error);
        else void leadership.changed(retryMs).then(endAttempt);
      });
      // An installed snapshot may include the entry, whose result is then never reported.
      snapshots.onInstalled = endAttempt;
      if (!loop.isSingleMember) void whenLossIsLikely(dependencies).then(endAttempt);
    });
  }
}

/** Resolves when the leader that receives a new proposal is gone, or has had time to commit it. */
async function whenLossIsLikely({ leadership, timeouts }: PublishDependencies): Promise<void> {
  // Until there is a leader, the proposal waits in this member's queue.
  if (leadership.leader === 0n) await leadership.changed(timeouts.requestTimeoutMs);
  await leadership.changed(timeouts.electionTimeoutMs);
}
