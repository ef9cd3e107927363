// The interface through which the API services use their member. Requests and replies are passed as
// bytes, and replies go directly to the call object, so a request allocates no promise and no
// closure.

import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import type { Member, ResponseHeader } from "../../../wire/generated/rpc.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { LeaseTimes, Lessor } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { PeerHealth } from "../../peer/types.ts";
import type { RaftStatus } from "../../raft/ready.ts";
import type { Reconfigurer } from "../cluster/reconfigurer.ts";
import type { ScrubResult } from "../damage/scrubber.ts";
import type { DiskProbe } from "../disk/disk-probe.ts";
import type { Proposer } from "../loop/proposals.ts";
import type { Reader } from "../loop/read-rounds.ts";
import type { DowngradeInfo } from "../membership/membership.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import type { SnapshotFormat, SnapshotReader } from "../snapshot/snapshot-files.ts";

/** Field numbers of InternalRaftRequest, which identify the type of a command. */
export const CommandField = {
  put: 4,
  deleteRange: 5,
  txn: 6,
  compaction: 7,
  leaseGrant: 8,
  leaseRevoke: 9,
  alarm: 10,
  leaseCheckpoint: 11,
  authEnable: 1000,
  authDisable: 1011,
  authenticate: 1012,
  authStatus: 1013,
  authUserAdd: 1100,
  authUserDelete: 1101,
  authUserGet: 1102,
  authUserChangePassword: 1103,
  authUserGrantRole: 1104,
  authUserRevokeRole: 1105,
  authUserList: 1106,
  authRoleList: 1107,
  authRoleAdd: 1200,
  authRoleDelete: 1201,
  authRoleGet: 1202,
  authRoleGrantPermission: 1203,
  authRoleRevokePermission: 1204,
  clusterVersionSet: 1300,
  clusterMemberAttrSet: 1301,
  downgradeInfoSet: 1302,
} as const;

export type CommandField = (typeof CommandField)[keyof typeof CommandField];

/** A member's status at one point in time. */
export interface ReplicaStatus {
  readonly version: string;
  readonly storageVersion: string;
  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  readonly quotaBytes: number;
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly appliedIndex: number;
  readonly isLearner: boolean;
  readonly errors: readonly string[];
}

export interface Alarm {
  readonly memberId: bigint;
  /** The alarm type: 1 for NOSPACE, 2 for CORRUPT. */
  readonly type: number;
}

/** The Reconfigurer methods that the API uses. They all reject with a StatusError. */
export type MembershipChanges = Pick<
  Reconfigurer,
  "addMember" | "removeMember" | "updateMember" | "promoteMember" | "promoteLocally" | "moveLeader"
>;

export interface Replica {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly watchHub: WatchHub;
  /** Users, roles and permissions as of the last applied command. */
  readonly auth: AuthStore;

  /**
   * Proposes a command. `message[start, end)` is the request as the client encoded it, and is
   * copied into the log entry unchanged. `proposer` is undefined only for a leader's internal
   * proposals. The permissions of `principal` are checked when the command is applied.
   */
  propose(
    field: CommandField,
    proposer: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    principal?: AuthInfo,
  ): void;

  /**
   * Notifies `reader` when a linearizable read can be served, possibly before this returns.
   * Concurrent reads share one ReadIndex round.
   */
  readIndex(reader: Reader): void;

  /**
   * Promise form of `propose`, for calls that are not on the hot path. Resolves to the encoded
   * response, or rejects with a StatusError.
   */
  proposeAsync(field: CommandField, message: Uint8Array, principal?: AuthInfo): Promise<Uint8Array>;
  readIndexAsync(): Promise<void>;

  /** Returns true if a linearizable read can be served immediately, without a ReadIndex round. */
  canReadNow(): boolean;
  /** Resolves when all requested compactions have finished and their deletions are on disk. */
  whenCompacted(): Promise<void>;
  readonly raftTerm: number;
  readonly isLeader: boolean;
  /** Index of the last applied entry. */
  readonly appliedIndex: number;
  /** Number of proposals that are waiting for a result. */
  readonly pendingProposals: number;
  /** The cluster version, such as "3.7.0". Empty until the cluster has agreed on one. */
  readonly clusterVersion: string;
  readonly downgrade: DowngradeInfo;
  readonly metrics: MemberMetrics;

  /** Returns a response header with the current revision and term. */
  header(): ResponseHeader;
  status(): ReplicaStatus;
  members(): readonly Member[];
  /**
   * Returns the replicated alarms. `reportedAlarms` adds the local NOSPACE alarm for a full disk.
   */
  alarms(): readonly Alarm[];
  /**
   * A message that starts with "the disk is full:" while this member's disk is full, and otherwise
   * undefined.
   */
  readonly fullDisk: string | undefined;
  /** Reports whether this member's disk is slow or hung. `diskProbe` brings that up to date. */
  readonly diskMonitor: Pick<DiskMonitor, "state" | "problem" | "stallMs">;
  readonly diskProbe: Pick<DiskProbe, "run">;
  /** True if this member is a learner. Learners reject most RPCs. */
  readonly isLearner: boolean;
  /**
   * The clock time since which this member reports "no leader" to clients. Undefined while a leader
   * is known, and during the grace period after a start or a failover.
   */
  readonly leaderlessSinceMs: number | undefined;
  /** True once the member has published its attributes and is serving clients. */
  readonly isReady: boolean;
  /** True once the member is closing or has failed. */
  readonly isStopped: boolean;
  /** Lease renewals and TimeToLive requests, which are forwarded to the leader if necessary. */
  readonly leaseCalls: {
    renew(id: bigint): Promise<number>;
    times(id: bigint, withKeys: boolean): Promise<LeaseTimes | undefined>;
  };
  /** Membership changes and leadership transfers. */
  readonly reconfigurer: MembershipChanges;
  /** Returns the Raft core's status. On the leader, it includes the progress of each follower. */
  raftStatus(): RaftStatus;
  /**
   * Writes a snapshot of this member's state and opens it for reading. Rejects with a StatusError.
   */
  openSnapshot(signal: AbortSignal, format?: SnapshotFormat): Promise<SnapshotReader>;
  /**
   * Returns the database's free space to the file system while the member keeps serving. Rejects
   * with a StatusError.
   */
  defragment(): Promise<void>;
  /**
   * Verifies all files on the disk at full speed. Damage is handled as if a read had found it, and
   * is listed in the result. `signal` ends only the wait. Rejects with a StatusError.
   */
  scrub(signal?: AbortSignal): Promise<ScrubResult>;
  /** Returns the connection state of each peer. */
  peers(): readonly PeerHealth[];
}
