// Keeps Portal's log entries away from etcd 3.4, which panics on them at every start from then on.
//
// The transport exchanges no messages with etcd 3.4, so a Portal leader cannot harm it. A leader that
// runs etcd 3.5 would forward the entries, however. A starting member therefore proposes nothing, and
// serves no client, until it has ruled that out. No later check is needed, because an old member
// cannot join a cluster whose version is newer than its own.

import type { Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import { type PeerTimeouts, peerTimeoutMs } from "../../peer/peer-answers.ts";
import type { RemoteVersions } from "../../peer/peer-client.ts";
import { minClusterVersion } from "../../peer/peer-protocol.ts";
import type { LeaderTracker } from "../leadership/leader-tracker.ts";
import type { Replication } from "../loop/replication.ts";
import { compareVersions, nameOf, refuseOldMembers } from "../membership/cluster-version.ts";
import type { Membership } from "../membership/membership.ts";
import type { PeerCalls } from "./peer-calls.ts";

export interface PeerVersionsDependencies {
  readonly clock: Clock;
  readonly membership: Membership;
  readonly knownMembers: readonly Member[];
  readonly calls: PeerCalls;
  readonly logger: Logger;
  readonly replica: Pick<Replication, "memberId" | "isStopped">;
  readonly timeouts: PeerTimeouts;
  readonly leadership: Pick<LeaderTracker, "leader" | "changed">;
}

/**
 * Resolves when this member may propose entries. Rejects if a peer runs an etcd before 3.5, or if the
 * member stops. It sends no request if the member knows the cluster version to be 3.5 or later.
 */
export async function checkPeerVersions(dependencies: PeerVersionsDependencies): Promise<void> {
  const { replica, membership, knownMembers, calls, leadership, logger, timeouts } = dependencies;
  const isSupported = (version = "") => (compareVersions(version, minClusterVersion) ?? -1) >= 0;
  // An answer that is too late for its round counts in the next one.
  const versions = new Map<bigint, RemoteVersions>();
  const ask = async ({ ID, peerURLs }: Member): Promise<void> => {
    const answer = await calls.versions(peerURLs, peerTimeoutMs(timeouts));
    if (answer) versions.set(ID, answer);
  };
  for (let hasWarned = false; !isSupported(membership.clusterVersion); ) {
    if (replica.isStopped) throw toStatusError(EtcdErrors.stopped);
    const { leader } = leadership;
    const known = knownMembers.filter(({ ID }) => !membership.get(ID) && !membership.isRemoved(ID));
    const others = [...membership.list(), ...known].filter(({ ID }) => ID !== replica.memberId);
    await waitAtMost(dependencies.clock, timeouts.electionTimeoutMs, Promise.all(others.map(ask)));
    const answers = others.map(({ ID }) => versions.get(ID));
    refuseOldMembers(others, answers);
    if (answers.some((one) => isSupported(one?.cluster))) return;
    // A silent member of a 3.4 cluster may be old. In a new cluster, it may not have started yet.
    const clusters = [membership.clusterVersion, ...answers.map((one) => one?.cluster)];
    const mayForward = answers.some((one) => one?.server.startsWith("3.5."));
    const isAtRisk = mayForward && clusters.includes("3.4.0");
    const silent = others.filter((_, i) => isAtRisk && !answers[i]).map(nameOf);
    const isLeaderKnown =
      leader === replica.memberId || others.some(({ ID }, i) => ID === leader && answers[i]);
    if (isLeaderKnown && silent.length === 0) return;
    if (silent.length > 0 && !hasWarned) {
      const text = `waiting for ${silent.join(", ")}, which may run etcd 3.4 and would then crash on Portal's log entries; start it with etcd 3.5 or Portal, or remove it with \`etcdctl member remove\``;
      logger.named("version/monitor").warn(text);
      hasWarned = true;
    }
    if (leader === leadership.leader) await leadership.changed(timeouts.electionTimeoutMs);
  }
}
