// The flags that configure src/store/member: cluster membership, Raft, storage and periodic
// maintenance.

import { formatDuration } from "../../../base/text/durations.ts";
import type { PeriodicMaintenanceOptions } from "../../member/maintenance/periodic-maintenance.ts";
import type { MemberOptions } from "../../member/replica/member-options.ts";
import { parseInitialCluster } from "../initial-cluster.ts";
import {
  advertisedUrls,
  boolean,
  choice,
  converted,
  duration,
  type FlagsFor,
  number,
  text,
  zeroMeans,
} from "./flag.ts";

export const maxElectionTimeoutMs = 50_000;
export const minHeartbeatsPerElection = 5;
/** Number of flush intervals for which a small batch of changes may wait for more. */
export const flushDelayIntervals = 10;
const defaultFlushIntervalMs = 100;
/** A larger batch would live long enough for the garbage collector to copy it repeatedly. */
const maxFlushChanges = 10_000;
const defaultQuotaGiB = 2;

export const memberFlags = {
  name: converted(
    text("name", "default", "Name of this member. It must be unique within the cluster."),
    (name) => name || "default",
  ),
  walDir: converted(
    text(
      "wal-dir",
      "",
      "Directory for the write-ahead log (WAL), to keep it outside the data directory.",
    ),
    (path) => path || undefined,
  ),
  peerUrls: advertisedUrls(
    "initial-advertise-peer-urls",
    "http://localhost:2380",
    "URLs at which the other members reach this member.",
  ),
  initialCluster: converted(
    text(
      "initial-cluster",
      "",
      "Members of a new cluster, as name=url,name=url. If empty, this member forms a cluster alone.",
    ),
    parseInitialCluster,
  ),
  clusterState: choice(
    "initial-cluster-state",
    ["new", "existing"],
    'Whether a member without data bootstraps a "new" cluster or joins an "existing" one.',
  ),
  clusterToken: text(
    "initial-cluster-token",
    "etcd-cluster",
    "Unique token for a new cluster. It keeps members of different clusters from joining each other.",
  ),
  strictReconfigCheck: boolean(
    "strict-reconfig-check",
    true,
    "Reject membership changes that would cause a loss of quorum.",
  ),
  maxLearners: number("max-learners", 1, "Maximum number of learners in the cluster."),
  forceNewCluster: boolean(
    "force-new-cluster",
    false,
    "Keep this member's data but remove all other members, forming a one-member cluster. Unsafe.",
  ),
  autoRepair: boolean(
    "auto-repair",
    true,
    "Repair a damaged database or log from the other members. If false, the member stops instead.",
  ),
  scrubIntervalMs: duration(
    "scrub-interval",
    24 * 3_600_000,
    "Longest time in which the member verifies all its files on the disk. A database under 8 GiB is verified up to 24 times as often. 0s disables it.",
  ),
  maxRepairsPerHour: number(
    "max-repairs-per-hour",
    10,
    "Stop the member if it needs more repairs than this within an hour, because its disk is failing.",
  ),
  rejoin: boolean(
    "rejoin",
    false,
    "Rejoin the cluster under this member's id after its data directory was lost or rolled back.",
  ),
  absentVoterTimeoutMs: duration(
    "absent-voter-timeout",
    30_000,
    "Longest wait for an absent voter after a torn write or a move of the data directory. The member then assumes that it has lost nothing, as etcd does. 0s waits without limit.",
  ),
  acceptsLogLoss: boolean(
    "accept-log-loss",
    false,
    "Continue with what remains of a damaged log, instead of waiting for a sound copy. Unsafe.",
  ),

  heartbeatMs: number(
    "heartbeat-interval",
    100,
    "Interval between the leader's heartbeats, in milliseconds.",
  ),
  electionTimeoutMs: number(
    "election-timeout",
    1_000,
    `Time without a leader after which a member starts an election, in milliseconds. It must be at least ${minHeartbeatsPerElection} heartbeat intervals and at most ${maxElectionTimeoutMs}.`,
  ),
  initialElectionTickAdvance: boolean(
    "initial-election-tick-advance",
    true,
    "Shorten the first election timeout after startup, so that a leader is elected sooner.",
  ),
  preVote: boolean(
    "pre-vote",
    true,
    "Run Raft's pre-vote phase before an election, so that a rejoining member does not disrupt the leader.",
  ),
  readsByLease: converted(
    choice(
      "read-mode",
      ["quorum", "lease"],
      'How the leader confirms linearizable reads. With "quorum" it contacts a quorum. With "lease" it relies on its clock for one election timeout, which is faster but requires reliable clocks. Portal only.',
    ),
    (mode) => mode === "lease",
  ),

  snapshotCount: number(
    "snapshot-count",
    10_000,
    "Number of applied entries after which the member records a snapshot in the WAL, so that older segments can be deleted.",
  ),
  snapshotCatchupEntries: number(
    "snapshot-catchup-entries",
    5_000,
    "Number of applied entries to keep so that slow followers can catch up.",
  ),
  maxWals: number(
    "max-wals",
    5,
    "Number of WAL segments to keep. Segments that are still needed are never deleted. 0 keeps all.",
  ),
  hasBlockingWrites: boolean(
    "blocking-wal-writes",
    false,
    "Append to the WAL on the main thread. A lone write is then faster and just as durable, but the whole process waits for each sync, and a hung disk freezes it. Portal only.",
  ),
  quotaBytes: converted(
    number(
      "quota-backend-bytes",
      0,
      `Database size, in bytes, above which the member raises the NOSPACE alarm and rejects writes. 0 means ${defaultQuotaGiB} GiB, and -1 disables the quota.`,
      -1,
    ),
    (bytes) => (bytes < 0 ? Number.POSITIVE_INFINITY : bytes || defaultQuotaGiB * 1024 ** 3),
  ),
  compactsWhenFull: boolean(
    "compact-when-full",
    false,
    "Compact the oldest history before the quota or the disk would refuse a write, and clear the member's NOSPACE alarm. Only live data can then fill the store. Portal only.",
  ),
  writesBboltOnStop: boolean(
    "bbolt-on-stop",
    false,
    "Write the data to member/snap/db in etcd's format at every clean stop, so that etcd and its tools can open the directory. The stop then takes as long as a snapshot. Portal only.",
  ),
  flushIntervalMs: zeroMeans(
    defaultFlushIntervalMs,
    duration(
      "backend-batch-interval",
      0,
      `Interval between checks for changes to flush to the database. A small batch is flushed after ${flushDelayIntervals} intervals (${formatDuration(flushDelayIntervals * defaultFlushIntervalMs)} by default) without changes, or after 60 times as long if changes keep arriving. Until then, the WAL keeps it durable.`,
    ),
  ),
  flushChanges: converted(
    zeroMeans(
      maxFlushChanges,
      number(
        "backend-batch-limit",
        0,
        `Number of pending changes that triggers a flush to the database, capped at ${maxFlushChanges}.`,
      ),
    ),
    (changes) => Math.min(changes, maxFlushChanges),
  ),
  compactionBatchLimit: zeroMeans(
    1000,
    number(
      "compaction-batch-limit",
      0,
      "Maximum number of key versions that one compaction step deletes.",
    ),
  ),
  compactionSleepMs: zeroMeans(
    10,
    duration("compaction-sleep-interval", 0, "Pause between compaction steps."),
  ),
  bootstrapDefragBytes: converted(
    number(
      "bootstrap-defrag-threshold-megabytes",
      0,
      "Defragment the database at startup if that frees at least this many MiB. 0 disables it.",
    ),
    (mebibytes) => mebibytes * 1024 * 1024,
  ),
} satisfies FlagsFor<MemberOptions>;

export const autoCompactionFlags = {
  mode: choice(
    "auto-compaction-mode",
    ["periodic", "revision"],
    'Whether --auto-compaction-retention is a time ("periodic") or a number of revisions ("revision").',
  ),
  retention: text(
    "auto-compaction-retention",
    "0",
    'Amount of history to keep: a number of hours or a duration such as "5m" in periodic mode, or a number of revisions in revision mode. 0 disables automatic compaction.',
  ),
};

export const maintenanceFlags = {
  corruptCheckMs: duration(
    "corrupt-check-time",
    0,
    "Interval between corruption checks that compare all members' data. 0s disables them.",
  ),
  compactHashCheckMs: duration(
    "compact-hash-check-time",
    60_000,
    "Interval between comparisons of the hashes that members compute during compaction. 0s disables them.",
  ),
  autoDisarm: boolean(
    "auto-disarm",
    false,
    "Clear the NOSPACE alarm automatically once a tenth of the quota is free. Portal only.",
  ),
} satisfies FlagsFor<PeriodicMaintenanceOptions>;
