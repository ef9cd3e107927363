// Configures the Raft core of a replica or a witness.

import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import { Random } from "../../../base/random.ts";
import { noAbsences } from "../../raft/doubt/absences.ts";
import type { LogStorage } from "../../raft/log-storage.ts";
import type { RaftConfig } from "../../raft/raft-config.ts";
import type { LogPosition } from "../../raft/raft-log.ts";
import { logDiscard } from "../../wal/log-discard.ts";
import type { MemberDependencies, MemberOptions } from "./member-options.ts";

/** The facts about the member that its start has read from its files. */
export interface RecoveredState {
  readonly memberId: bigint;
  readonly applied: LogPosition;
  readonly doubt?: RaftConfig["doubt"];
  readonly absences?: RaftConfig["absences"];
  readonly mayHaveRun?: RaftConfig["mayHaveRun"];
}

/** Maximum size of the entries in one append message, and of the committed entries in one Ready. */
const maxMessageBytes = 1024 * 1024;
const maxInflightMessages = 128;
/**
 * Maximum payload bytes of the unacknowledged appends to one follower. A full window and its
 * framing must fit into the transport's queue of 64 MiB. Otherwise a slow link would drop appends
 * and then carry the whole window a second time.
 */
const maxInflightBytes = 32 * 1024 * 1024;

export function coreConfig(
  options: MemberOptions,
  { clock, random, trace, logger }: MemberDependencies,
  { memberId, applied, doubt, absences, mayHaveRun }: RecoveredState,
  storage: LogStorage,
): RaftConfig {
  const { electionTimeoutMs, heartbeatMs, preVote, maxPendingBytes } = options;
  // A full disk refuses every batch that clients send, so the log must not grow with their number.
  const fullDiskLines = new RateLimitedLogger({ maxLines: 10, periodMs: 10_000 }, clock);
  return {
    id: memberId,
    electionTick: Math.max(2, Math.round(electionTimeoutMs / heartbeatMs)),
    heartbeatTick: 1,
    storage,
    applied: applied.index,
    doubt,
    absences: absences ?? noAbsences,
    absentVoterTicks: (options.absentVoterTimeoutMs || Number.POSITIVE_INFINITY) / heartbeatMs,
    mayHaveRun,
    asyncStorageWrites: true,
    maxSizePerMsg: maxMessageBytes,
    maxCommittedSizePerReady: maxMessageBytes,
    maxUncommittedEntriesSize: maxPendingBytes,
    maxInflightMsgs: maxInflightMessages,
    maxInflightBytes,
    checkQuorum: true,
    preVote,
    readOnlyOption: options.readsByLease === true ? "leaseBased" : "safe",
    stepDownOnRemoval: true,
    omitsRedundantMessages: true,
    extendsTransfers: options.readsByLease !== true,
    random: random ?? new Random(memberId ^ BigInt(Math.floor(clock.wallNow() * 1000))),
    trace,
    onDiscard(cause, range) {
      if (cause !== "abandoned") logDiscard(logger, cause, range);
      else fullDiskLines.log((suppressed) => logDiscard(logger, "diskFull", range, { suppressed }));
    },
  };
}
