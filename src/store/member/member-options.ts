// What a member is opened with: its settings, and the world that it lives in. Whoever opens one (the
// server, a test, the simulator) decides what disk, clock and network it sees.

import type { Logger } from "../../base/log/logger.ts";
import type { Random } from "../../base/random.ts";
import type { Disk } from "../../io/disk/disk.ts";
import type { DirectoryLock } from "../../io/lock/directory-lock.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { PeerClient } from "../peer/peer-client.ts";
import type { Transport } from "../peer/types.ts";
import type { DatabaseFiles } from "../storage/database-files.ts";
import type { BootstrapOptions, Discover } from "./membership/bootstrap.ts";
import type { MemberReplica } from "./replica.ts";
import type { ReplicaOptions } from "./replica-options.ts";

export interface MemberOptions
  extends Omit<ReplicaOptions, "clusterId" | "memberId">,
    Omit<BootstrapOptions, "version"> {
  /** undefined keeps everything in memory. */
  readonly dataDir: string | undefined;
  /** What is left of a lost cluster goes on as one member. */
  readonly forceNewCluster: boolean;
  /** Ask whether an election could be won before beginning a new term. */
  readonly preVote: boolean;
  /** Linearizable reads trust the leader's clock instead of asking a quorum; absent: they ask. */
  readonly readsByLease?: boolean;
  readonly leaseCheckpointIntervalMs: number;
  /** As in StoreOptions. */
  readonly stepKeys?: number | undefined;
  /** As in StoreOptions. The default is the size of this process's heap. */
  readonly heapBytes?: number | undefined;
  /** Give free space back at the start when it is at least this; 0 or absent: never. */
  readonly bootstrapDefragBytes?: number;
  /** Where the log lies; in the data directory when absent. */
  readonly walDir?: string | undefined;
  /** Bytes of one log file; the log's own default when absent. */
  readonly walSegmentBytes?: number;
  /** Log files that stay although nothing needs them; the log's own default when absent, 0: all. */
  readonly maxWals?: number;
}

/** What a transport is told of the member that it works for. */
export interface TransportFacts {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

export interface MemberDependencies {
  readonly clock: Clock;
  /** Time since the machine was started, by which leases go on over a restart; that of `clock` when absent. */
  readonly uptimeMs?: () => number;
  /** Where the log lies. */
  readonly disk: Disk;
  /** Databases, by path; sorted files on the system's disk when absent. */
  readonly databases?: DatabaseFiles;
  /** Keeps other members out of a data directory; a lock among the machine's processes when absent. */
  readonly lockFolder?: (dataDir: string, memberFolder: string) => Promise<DirectoryLock>;
  /** Called when the folders are locked and nothing in them is read yet; the member does not open when it rejects. */
  readonly beforeOpening?: () => Promise<void>;
  /** How it reaches other members; absent for a member that has none. */
  readonly createTransport?: (facts: TransportFacts) => Transport;
  readonly peerClient?: PeerClient;
  /** An address of the host with this name; rejects when there is none. */
  readonly lookUpHost?: (name: string) => Promise<string>;
  /** Asks elsewhere who founds the cluster together with this member; absent: `initialCluster` names them. */
  readonly discover?: Discover;
  /** Draws election timeouts; seeded by the member's id and the time when absent. */
  readonly random?: Random;
  /** Gets a line for what the member does by itself: compaction, letting go of the log. */
  readonly logger?: Logger;
  /** Looks at what a member that goes on has on its disk, before it takes part; it does not when this rejects. */
  readonly checkData?: (replica: MemberReplica) => Promise<void>;
  /** Gets a line for elections and other rare turns of the core. */
  readonly trace?: (line: string) => void;
}
