// The settings of the Raft core. `completeConfig` fills in defaults, and fails an assertion if the
// settings are invalid.

import { assert } from "../../base/assert.ts";
import type { Random } from "../../base/random.ts";
import type { Absences } from "./doubt/absences.ts";
import type { LogDoubt } from "./doubt/doubt.ts";
import type { LogStorage } from "./log-storage.ts";
import { isLocalThread } from "./make-message.ts";
import type { DiscardListener } from "./raft-log.ts";

export interface RaftConfig {
  readonly id: bigint;
  /**
   * The election timeout in ticks. A follower campaigns after a random time between one and two
   * timeouts without a leader.
   */
  readonly electionTick: number;
  readonly heartbeatTick: number;
  readonly storage: LogStorage;
  /** The index of the last applied entry. Set this only when restarting. */
  readonly applied?: number;
  /**
   * If true, storage work is requested and acknowledged through messages. Otherwise the caller
   * acknowledges it with `advance`.
   */
  readonly asyncStorageWrites?: boolean;
  /** Maximum encoded size of the entries in one append message. 0 means one entry per message. */
  readonly maxSizePerMsg: number;
  /**
   * Maximum encoded size of the committed entries that are being applied at one time. Defaults to
   * `maxSizePerMsg`.
   */
  readonly maxCommittedSizePerReady?: number;
  /**
   * Maximum payload size of the leader's uncommitted entries, above which proposals are dropped.
   * Unlimited by default.
   */
  readonly maxUncommittedEntriesSize?: number;
  /** Maximum number of unacknowledged append messages per follower. */
  readonly maxInflightMsgs: number;
  /**
   * Maximum payload size of the unacknowledged appends per follower. The default of 0 means
   * unlimited.
   */
  readonly maxInflightBytes?: number;
  /** The leader steps down when it has not heard from a quorum for an election timeout. */
  readonly checkQuorum?: boolean;
  /**
   * If true, a member checks that it could win an election before it increments its term (Raft
   * thesis, section 9.6).
   */
  readonly preVote?: boolean;
  /**
   * How reads are confirmed. `leaseBased` skips the heartbeat round, and requires `checkQuorum` and
   * bounded clock drift.
   */
  readonly readOnlyOption?: "safe" | "leaseBased";
  readonly disableProposalForwarding?: boolean;
  /**
   * If true, the leader accepts configuration changes without validation. The caller must then
   * validate them.
   */
  readonly disableConfChangeValidation?: boolean;
  /** A leader that is no longer a voter becomes a follower. */
  readonly stepDownOnRemoval?: boolean;
  /**
   * If true, vote requests are sent before the candidate's own vote and log are durable, as
   * etcd-io/raft does with asynchronous storage writes. This is unsafe: after a crash, the
   * candidate could win the same term again with a different log, or with responses to its earlier
   * requests. It exists only for tests that compare against etcd.
   */
  readonly voteRequestsBeforeDisk?: boolean;
  /**
   * If true, the core omits two kinds of message that etcd-io/raft sends: a heartbeat to a follower
   * that has just acknowledged new entries, and the acknowledgement of an append that only raises
   * the commit index. Peers need not know about it, because Raft tolerates lost messages. A follower
   * also lets the leader omit the heartbeats for its reads (see leader-reads.ts), and a repeated
   * probe carries no entries.
   */
  readonly omitsRedundantMessages?: boolean;
  /**
   * If true, a leadership transfer gets another election timeout once its target has caught up. On a
   * slow link, the leader would otherwise append entries again before the target's vote requests arrive,
   * and the target would lose. This postpones a quorum check, so lease-based reads must not use it.
   */
  readonly extendsTransfers?: boolean;
  /** Set this if `storage` may lack a vote or an entry that the member has acknowledged. */
  readonly doubt?: LogDoubt | undefined;
  /**
   * The stored record of absent voters. Without it, a leader records none. With it, the caller must
   * store each `Ready.absences`.
   */
  readonly absences?: Absences | undefined;
  /**
   * The ticks that a member in doubt waits for silent voters before it assumes the harmless `cause`
   * of its doubt. By default it waits without limit.
   */
  readonly absentVoterTicks?: number;
  /** Set this for a founder that could not ask any peer whether it has run before. */
  readonly mayHaveRun?: boolean | undefined;
  /** The source of randomness for election timeouts. */
  readonly random: Random;
  /**
   * Receives a log line for infrequent events, such as elections, leadership transfers and rejected
   * proposals.
   */
  readonly trace?: ((line: string) => void) | undefined;
  /** Called when uncommitted entries leave the log. */
  readonly onDiscard?: DiscardListener | undefined;
}

export type CompleteConfig = { readonly [Field in keyof RaftConfig]-?: RaftConfig[Field] };

export function completeConfig(config: RaftConfig): CompleteConfig {
  assert(
    config.id !== 0n && !isLocalThread(config.id),
    "the member id must not be 0 or the id of a local storage thread",
  );
  assert(config.heartbeatTick > 0, "heartbeatTick must be greater than 0");
  assert(
    config.electionTick > config.heartbeatTick,
    "electionTick must be greater than heartbeatTick",
  );
  assert(config.maxInflightMsgs > 0, "maxInflightMsgs must be greater than 0");
  const complete: CompleteConfig = {
    id: config.id,
    electionTick: config.electionTick,
    heartbeatTick: config.heartbeatTick,
    storage: config.storage,
    applied: config.applied ?? 0,
    asyncStorageWrites: config.asyncStorageWrites ?? false,
    maxSizePerMsg: config.maxSizePerMsg,
    // The minimum is 1, because a limit of 0 would stop entries from being applied.
    maxCommittedSizePerReady: config.maxCommittedSizePerReady || config.maxSizePerMsg || 1,
    maxUncommittedEntriesSize: config.maxUncommittedEntriesSize || Number.POSITIVE_INFINITY,
    maxInflightMsgs: config.maxInflightMsgs,
    maxInflightBytes: config.maxInflightBytes ?? 0,
    checkQuorum: config.checkQuorum ?? false,
    preVote: config.preVote ?? false,
    readOnlyOption: config.readOnlyOption ?? "safe",
    disableProposalForwarding: config.disableProposalForwarding ?? false,
    disableConfChangeValidation: config.disableConfChangeValidation ?? false,
    stepDownOnRemoval: config.stepDownOnRemoval ?? false,
    voteRequestsBeforeDisk: config.voteRequestsBeforeDisk ?? false,
    omitsRedundantMessages: config.omitsRedundantMessages ?? false,
    extendsTransfers: config.extendsTransfers ?? false,
    doubt: config.doubt,
    absences: config.absences,
    absentVoterTicks: config.absentVoterTicks ?? Number.POSITIVE_INFINITY,
    mayHaveRun: config.mayHaveRun,
    random: config.random,
    trace: config.trace,
    onDiscard: config.onDiscard,
  };
  assert(
    complete.maxInflightBytes === 0 || complete.maxInflightBytes >= complete.maxSizePerMsg,
    "maxInflightBytes must be at least maxSizePerMsg",
  );
  assert(
    complete.readOnlyOption !== "leaseBased" || complete.checkQuorum,
    "lease-based reads require checkQuorum",
  );
  return complete;
}
