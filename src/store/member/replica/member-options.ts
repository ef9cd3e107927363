// The options and dependencies of `openMember`. The caller (the server, a test or the simulator)
// supplies the member's disk, clock and network.

import type { Logger } from "../../../base/log/logger.ts";
import type { Random } from "../../../base/random.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import type { DiskReserve } from "../../../io/disk/disk-reserve.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { PeerClient } from "../../peer/peer-client.ts";
import type { Transport } from "../../peer/types.ts";
import type { LogLostError } from "../../raft/errors.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import type { WalCorruptError } from "../../wal/errors.ts";
import type { RepairStatus } from "../damage/repair-status.ts";
import type { ScrubberOptions } from "../damage/scrubber.ts";
import type { MemberFoldersDependencies } from "../disk/member-folders.ts";
import type { BootstrapOptions, Discover, ListMembers } from "../membership/bootstrap.ts";
import type { MemberReplica } from "./member-replica.ts";
import type { ReplicaOptions } from "./replica-options.ts";

export interface MemberOptions
  extends Omit<ReplicaOptions, "clusterId" | "memberId">,
    ScrubberOptions,
    Omit<BootstrapOptions, "version"> {
  /** The data directory, or undefined to keep everything in memory. */
  readonly dataDir: string | undefined;
  /** Restarts a surviving member as a single-member cluster. */
  readonly forceNewCluster: boolean;
  /**
   * Makes `forceNewCluster` refuse a member that is missing from its own membership, such as one
   * that was still joining.
   */
  readonly forcesOnlyVoter?: boolean;
  /** Makes `forceNewCluster` promote a learner, which it otherwise refuses. */
  readonly promotesLearner?: boolean;
  /** Repairs a damaged database or log instead of stopping. Defaults to true. */
  readonly autoRepair?: boolean;
  /** Stops the member when it needs more repairs than this in an hour. Defaults to 10. */
  readonly maxRepairsPerHour?: number;
  /** Treats the data directory as lost or outdated, and recovers from the other members. */
  readonly rejoin?: boolean;
  /** Continues with what remains of the log, even if acknowledged writes are missing from it. */
  readonly acceptsLogLoss?: boolean;
  /**
   * How long a member waits for silent voters after a torn write or a move, before it assumes that
   * nothing was lost. If 0 or absent, it waits without limit.
   */
  readonly absentVoterTimeoutMs?: number;
  /** The damage that the previous replica found in its log, which opening the log might not reveal. */
  readonly logDamage?: WalCorruptError | LogLostError | undefined;
  /**
   * Runs a pre-vote before each election, so that a member that cannot win does not raise the term.
   */
  readonly preVote: boolean;
  /**
   * Serves linearizable reads under a leader lease, which relies on clocks, instead of asking a
   * quorum. Defaults to false.
   */
  readonly readsByLease?: boolean;
  readonly leaseCheckpointIntervalMs: number;
  /** Number of keys that a long command processes in one step. See StoreOptions. */
  readonly stepKeys?: number | undefined;
  /**
   * The heap size from which the store derives its memory limits. Defaults to this process's heap
   * limit.
   */
  readonly heapBytes?: number | undefined;
  /** Defragments at startup if at least this many bytes can be freed. Disabled if 0 or absent. */
  readonly bootstrapDefragBytes?: number;
  /** Leaves a directory that etcd can open at every clean stop. */
  readonly writesBboltOnStop?: boolean;
  /** The WAL directory. Defaults to <dataDir>/member/wal. */
  readonly walDir?: string | undefined;
  /** Size of one WAL segment in bytes. Defaults to the WAL's own default. */
  readonly walSegmentBytes?: number;
  /**
   * Number of WAL segments to retain even if they are no longer needed, or 0 to retain all.
   * Defaults to the WAL's own default.
   */
  readonly maxWals?: number;
  /** Appends to the WAL on the main thread. A hung disk then freezes the process. */
  readonly hasBlockingWrites?: boolean;
}

/** The ids that a transport needs to identify its member to peers. */
export interface TransportIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

export interface MemberDependencies extends MemberFoldersDependencies {
  readonly clock: Clock;
  /**
   * Returns the time since the machine booted, which preserves lease deadlines across a restart.
   * Defaults to `clock.now`.
   */
  readonly uptimeMs?: () => number;
  /**
   * Identifies the current boot of the machine, or is empty if nothing does. Set it only for an embedded
   * member, whose leases then run out while it is closed, unless it has other voters.
   */
  readonly bootId?: string;
  /**
   * Watches `disk`, which the caller must have wrapped with `monitoredDisk`, and the default
   * `databases`. Without it, the member does not notice a hung disk.
   */
  readonly diskMonitor?: DiskMonitor;
  /** Space on `disk` that only the WAL may use. See disk-headroom.ts. */
  readonly reserve?: DiskReserve;
  /** Ends the wait for peers of a member that has to ask them for its identity. */
  readonly signal?: AbortSignal | undefined;
  /** Receives the state of repairs and scrubbing. */
  readonly repairStatus?: RepairStatus;
  /** Opens databases by path. Defaults to the LSM tree on the real file system. */
  readonly databases?: DatabaseFiles;
  /**
   * Called after the directories are locked and before anything in them is read. If it rejects, the
   * member does not open.
   */
  readonly beforeOpening?: () => Promise<void>;
  /** Creates the transport to the other members. Omit it for a member without peers. */
  readonly createTransport?: (identity: TransportIdentity) => Transport;
  readonly peerClient?: PeerClient;
  /** Resolves a host name to one address. Rejects if the name cannot be resolved. */
  readonly lookUpHost?: (name: string) => Promise<string>;
  /** Gets the initial members from a discovery service. Without it, `initialCluster` lists them. */
  readonly discover?: Discover;
  /** Gets the initial members from DNS. It is called only if the member has no data. */
  readonly listMembers?: ListMembers;
  /**
   * The source of randomness for election timeouts. By default it is seeded from the member id and
   * the time.
   */
  readonly random?: Random;
  /** Logs the member's background work, such as compactions and WAL releases. */
  readonly logger?: Logger;
  /**
   * Checks a restarted member's data before it takes part in Raft. If it rejects, the member does
   * not start.
   */
  readonly checkData?: (replica: MemberReplica) => Promise<void>;
  /** Receives a log line for each election and other rare event in the Raft core. */
  readonly trace?: (line: string) => void;
}
