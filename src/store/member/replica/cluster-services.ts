// Creates the services that a member runs on top of replication: membership changes, lease renewals
// and the cluster version monitor.

import { serverVersion } from "../../../base/versions.ts";
import { peerTimeoutMs } from "../../peer/peer-answers.ts";
import type { LoggedCommand } from "../apply/state-machine.ts";
import { type ConfChangeRequest, Reconfigurer } from "../cluster/reconfigurer.ts";
import type { LeaderTracker } from "../leadership/leader-tracker.ts";
import { LeaseCalls } from "../leases/lease-calls.ts";
import { RenewalWitness } from "../leases/renewal-witness.ts";
import { VersionMonitor } from "../membership/cluster-version.ts";
import type { Replica } from "./replica.ts";
import type { ReplicaDependencies, ReplicaOptions } from "./replica-options.ts";

/** Election timeouts after which the other members have replaced a leader that they cannot reach. */
const electionTimeoutsToConfirm = 2;

export interface ClusterServices {
  readonly reconfigurer: Reconfigurer;
  readonly leases: LeaseCalls;
  readonly witness: RenewalWitness;
  readonly versions: VersionMonitor;
}

/** The parts of the replica that the services use. */
export interface ClusterServicesHost {
  readonly replica: Replica;
  readonly leadership: LeaderTracker;
  /** Resolves when the change is applied on this member. Rejects with a StatusError. */
  proposeConfChange(change: ConfChangeRequest): Promise<void>;
  transferTo(id: bigint): void;
}

export function createClusterServices(
  options: ReplicaOptions,
  dependencies: ReplicaDependencies,
  { replica, leadership, proposeConfChange, transferTo }: ClusterServicesHost,
): ClusterServices {
  const { calls, stateMachine } = dependencies;
  const propose = ([field, message]: LoggedCommand) => replica.proposeAsync(field, message);
  const reconfigurer = new Reconfigurer(
    { ...options, strict: options.strictReconfigCheck },
    {
      ...dependencies,
      health: () => replica.peers(),
      isUnable: (id) => replica.service.isPeerUnable(id),
      isOutOfService: (id) => replica.service.isVoterOut(id),
      raftStatus: () => replica.raftStatus(),
      propose: proposeConfChange,
      transferLeader: transferTo,
      promoteAt: calls.promote,
    },
  );
  const { requestTimeoutMs, electionTimeoutMs } = options;
  const confirmMs = Math.min(requestTimeoutMs, electionTimeoutsToConfirm * electionTimeoutMs);
  const witness = new RenewalWitness({ timeoutMs: electionTimeoutMs }, dependencies);
  const leases = new LeaseCalls({
    ...dependencies,
    leadership,
    replica,
    requestTimeoutMs,
    confirmMs,
    witness,
  });
  const versions = new VersionMonitor({
    ...dependencies,
    memberId: options.memberId,
    version: serverVersion,
    isLeader: () => replica.isLeader,
    versionsOf: (member) => calls.versions(member.peerURLs, peerTimeoutMs(options)),
    setClusterVersion: (version) => propose(stateMachine.versionCommand(version)),
    endDowngrade: () => propose(stateMachine.downgradeCommand(false, "")),
  });
  return { reconfigurer, leases, witness, versions };
}
