// What the services in api/ may ask of the member they run in. Requests go in as bytes and replies come back as bytes, to
// the call itself: a request costs no promise and no closure.

import type { Member, ResponseHeader } from "../../wire/generated/rpc.ts";
import type { AuthInfo } from "../auth/auth-info.ts";
import type { AuthStore } from "../auth/auth-store.ts";
import type { LeaseTimes, Lessor } from "../lease/lessor.ts";
import type { Store } from "../mvcc/store.ts";
import type { WatchHub } from "../mvcc/watch/watch-hub.ts";
import type { PeerHealth } from "../peer/types.ts";
import type { RaftStatus } from "../raft/ready.ts";
import type { Proposer } from "./loop/proposals.ts";
import type { Reader } from "./loop/read-rounds.ts";
import type { MemberMetrics } from "./member-metrics.ts";
import type { DowngradeInfo } from "./membership/membership.ts";
import type { Reconfigurer } from "./membership/reconfigurer.ts";
import type { SnapshotFormat, SnapshotReader } from "./snapshot/snapshot-reader.ts";

/** Field numbers of InternalRaftRequest: which command a proposal carries. */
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

/** Facts of one member at one moment. Sizes in bytes. */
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
  /** 1 NOSPACE, 2 CORRUPT. */
  readonly type: number;
}

/** See reconfigure.ts; all reject with a StatusError. `promoteHere` refuses where it is not the leader. */
export type MembershipChanges = Pick<
  Reconfigurer,
  "addMember" | "removeMember" | "updateMember" | "promoteMember" | "promoteHere" | "moveLeader"
>;

export interface Replica {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly watchHub: WatchHub;
  /** Who may do what, as of the last applied command. */
  readonly auth: AuthStore;

  /**
   * Proposes a command: `message[start, end)` is the request as the client encoded it and is sliced into
   * the log entry. The bytes must stay unchanged. Without a proposer it is a leader's duty. `asker` says who asks
   * for it: what that user may do is looked at when the command is applied.
   */
  propose(
    field: CommandField,
    proposer: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    asker?: AuthInfo,
  ): void;

  /** Asks when a linearizable read may be served; all that wait share one round. May answer at once. */
  readIndex(reader: Reader): void;

  /** As `propose`, for rare calls; resolves to the encoded response, rejects with a StatusError. */
  proposeAsync(field: CommandField, message: Uint8Array, asker?: AuthInfo): Promise<Uint8Array>;
  readIndexAsync(): Promise<void>;

  /** True when a linearizable read may be served at once, without a round. */
  canReadNow(): boolean;
  /** Resolves when no compaction is under way and what was compacted is gone from the disk. */
  whenCompacted(): Promise<void>;
  readonly raftTerm: number;
  /** Proposals without an outcome yet. */
  readonly pendingProposals: number;
  /** "3.7.0"; empty before the cluster agreed on one. */
  readonly clusterVersion: string;
  readonly downgrade: DowngradeInfo;
  readonly metrics: MemberMetrics;

  /** The header of a reply made now. */
  header(): ResponseHeader;
  status(): ReplicaStatus;
  members(): readonly Member[];
  /** Those that the cluster has agreed on; see also `shownAlarms`. */
  alarms(): readonly Alarm[];
  /** "the disk is full: ..." while this member's is. */
  readonly fullDisk: string | undefined;
  /** Without a vote, it answers hardly anything. */
  readonly isLearner: boolean;
  /**
   * The clock time since which clients are told that there is no leader. Undefined while a leader is known, and
   * during the grace period after a start or a failover.
   */
  readonly leaderlessSinceMs: number | undefined;
  /** True once the member has published itself and serves. */
  readonly isReady: boolean;
  /** It is closing, or has failed. */
  readonly isStopped: boolean;
  /** Leases by the leader's clock, whoever that is. */
  readonly leaseCalls: {
    renew(id: bigint): Promise<number>;
    times(id: bigint, withKeys: boolean): Promise<LeaseTimes | undefined>;
  };
  /** Changes of members, and of the leader. */
  readonly reconfigurer: MembershipChanges;
  /** What the core says of itself and, at the leader, of the others. */
  raftStatus(): RaftStatus;
  /** This member's state as a database file, for someone to read; rejects with a StatusError. */
  openSnapshot(signal: AbortSignal, format?: SnapshotFormat): Promise<SnapshotReader>;
  /** Gives free space of the database back to the disk and serves on; rejects with a StatusError. */
  defragment(): Promise<void>;
  /** How well messages reach the other members. */
  peers(): readonly PeerHealth[];
}
