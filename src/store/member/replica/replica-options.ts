// The options and dependencies of a MemberReplica.

import type { Logger } from "../../../base/log/logger.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { Transport } from "../../peer/types.ts";
import type { LogStorage } from "../../raft/log-storage.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { HardState } from "../../raft/types.ts";
import type { WalRecovered } from "../../wal/recover.ts";
import type { FairWritesOptions } from "../admission/fair-writes.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { PeerCalls } from "../cluster/peer-calls.ts";
import type { DamageContainment } from "../damage/damage-containment.ts";
import type { Scrubber } from "../damage/scrubber.ts";
import type { DiskHeadroom } from "../disk/disk-headroom.ts";
import type { DiskProbe } from "../disk/disk-probe.ts";
import type { HousekeepingOptions } from "../housekeeping/housekeeping.ts";
import type { WitnessRecord } from "../leases/witness-record.ts";
import type { CatchUps } from "../log/catch-ups.ts";
import type { Log } from "../log/log.ts";
import type { ApplierOptions } from "../loop/applier.ts";
import type { WatchDelivery } from "../loop/watch-delivery.ts";
import type { Membership } from "../membership/membership.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import type { Puller, SnapshotFiles } from "../snapshot/snapshot-files.ts";
import type { SnapshotExchange } from "../state-transfer/snapshot-exchange.ts";

export interface ReplicaOptions extends ApplierOptions, FairWritesOptions, HousekeepingOptions {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Maximum size of one encoded request, in bytes. */
  readonly maxRequestBytes: number;
  /**
   * Maximum number of pending proposals. `maxPendingBytes` limits their total size. Further
   * proposals are rejected.
   */
  readonly maxPendingProposals: number;
  readonly maxPendingBytes: number;
  /**
   * A request without a result after this long fails with a timeout. A proposal that timed out may
   * still be applied.
   */
  readonly requestTimeoutMs: number;
  /** How long a closing member without a leader waits for its pending proposals. Default: 2 s. */
  readonly drainTimeoutMs?: number;
  /**
   * Interval between checks for a due flush. Reaching `flushChanges` or `flushBytes` makes a flush
   * due immediately.
   */
  readonly flushIntervalMs: number;
  /** Interval between Raft ticks. A leader sends a heartbeat on every tick. */
  readonly heartbeatMs: number;
  /** Starts the first election early once peers are connected. */
  readonly initialElectionTickAdvance?: boolean;
  readonly electionTimeoutMs: number;
  /** Rejects membership changes that could cost the cluster its quorum. */
  readonly strictReconfigCheck: boolean;
  readonly maxLearners: number;
  /**
   * Number of applied entries that stay in memory for lagging followers. `keptBytes` limits their
   * size.
   */
  readonly snapshotCatchupEntries: number;
  readonly keptBytes: number;
  /** Beyond this size, entries that no follower is known to lack are evicted from memory. */
  readonly cachedLogBytes: number;
}

/**
 * The opened components that a replica runs. The replica closes the transport, the snapshot
 * exchange and the log.
 */
export interface ReplicaDependencies {
  readonly clock: Clock;
  readonly raw: RawNode;
  readonly storage: LogStorage;
  /** The hard state that was recovered from the WAL. */
  readonly hardState: HardState;
  /** The starts of the last entries that the store had applied. The replica empties the array. */
  readonly lastApplied: WalRecovered["lastApplied"] | undefined;
  readonly transport: Transport;
  readonly calls: PeerCalls;
  readonly snapshots: SnapshotExchange;
  readonly snapshotFiles: SnapshotFiles;
  readonly puller: Puller | undefined;
  readonly log: Log;
  readonly catchUps: CatchUps;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly watchHub: WatchHub;
  readonly delivery: WatchDelivery;
  readonly auth: AuthStore;
  readonly membership: Membership;
  /** The members that a bootstrap has found, which the log may not have provided yet. */
  readonly knownMembers: readonly Member[];
  readonly witnessRecord: WitnessRecord | undefined;
  readonly stateMachine: StateMachine;
  readonly metrics: MemberMetrics;
  readonly diskMonitor: DiskMonitor;
  readonly diskProbe: DiskProbe;
  readonly headroom: DiskHeadroom;
  readonly scrubber: Scrubber;
  readonly containment: DamageContainment;
  /** Logs the member's background work. */
  readonly logger: Logger;
}

/** The components of a running replica that a repair works with. */
export type RepairParts = Pick<
  ReplicaDependencies,
  "raw" | "storage" | "log" | "stateMachine" | "scrubber" | "containment"
>;
