// The interface through which the API services use their member. It adds the member's state, status
// and maintenance operations to the proposals and reads of loop/replication.ts.

import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import type { Member, ResponseHeader } from "../../../wire/generated/rpc.ts";
import type { LeaseMessage } from "../../../wire/lease-messages.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { LeaseTimes, Lessor } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { PeerHealth } from "../../peer/types.ts";
import type { RaftStatus } from "../../raft/ready.ts";
import type { WriteHolds } from "../admission/write-queues.ts";
import type { Alarm } from "../apply/alarm-set.ts";
import type { Reconfigurer } from "../cluster/reconfigurer.ts";
import type { ScrubResult } from "../damage/scrubber.ts";
import type { DiskProbe } from "../disk/disk-probe.ts";
import type { Replication } from "../loop/replication.ts";
import type { SequenceTable } from "../loop/sequence-table.ts";
import type { DowngradeInfo } from "../membership/membership.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import type { ServiceStatus } from "../service/service-state.ts";
import type { SnapshotFormat, SnapshotReader } from "../snapshot/snapshot-files.ts";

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

/** The Reconfigurer methods that the API uses. They all reject with a StatusError. */
export type MembershipChanges = Pick<
  Reconfigurer,
  "addMember" | "removeMember" | "updateMember" | "promoteMember" | "promoteLocally" | "moveLeader"
>;

export interface Replica extends Replication {
  readonly store: Store;
  readonly lessor: Lessor;
  readonly watchHub: WatchHub;
  /** Users, roles and permissions as of the last applied command. */
  readonly auth: AuthStore;
  readonly writeQueues: WriteHolds;
  readonly sequences: Pick<SequenceTable, "answer" | "position">;

  /** Resolves when all requested compactions have finished and their deletions are on disk. */
  whenCompacted(): Promise<void>;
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
  /** Reports whether this member is out of service. */
  readonly service: ServiceStatus;
  /** True if this member is a learner. Learners reject most RPCs. */
  readonly isLearner: boolean;
  /**
   * The clock time since which this member reports "no leader" to clients. Undefined while a leader
   * is known, and during the grace period after a start or a failover.
   */
  readonly leaderlessSinceMs: number | undefined;
  /** True once the member has published its attributes and is serving clients. */
  readonly isReady: boolean;
  /** Lease renewals and TimeToLive requests, which are forwarded to the leader if necessary. */
  readonly leaseCalls: {
    renew(id: bigint): Promise<number>;
    times(id: bigint, withKeys: boolean): Promise<LeaseTimes | undefined>;
    answer(message: LeaseMessage): Promise<number[]>;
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
