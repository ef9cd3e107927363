// The state of one Raft member that all roles share: its term, vote, log, timers and outgoing
// messages. Ticks and messages enter through step.ts, which dispatches to leader.ts, follower.ts
// and candidate.ts.
//
// Invariant: a message in `messagesAfterAppend` is delivered only after all state changes that
// preceded it are durable.

import { assert } from "../../base/assert.ts";
import { AbsenceTracker, noAbsences } from "./doubt/absences.ts";
import type { Doubt } from "./doubt/doubt.ts";
import type { Report } from "./doubt/inquiry.ts";
import { joinersIn } from "./doubt/joiners.ts";
import { payloadSizeOf } from "./entry-size.ts";
import { type MessageDraft, waitsForDisk } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import { type CompleteConfig, completeConfig, type RaftConfig } from "./raft-config.ts";
import { RaftLog } from "./raft-log.ts";
import { ReadOnly } from "./read-only.ts";
import type { ReadState, Reluctance, Role } from "./ready.ts";
import { Tracker } from "./tracker/tracker.ts";

export class RaftCore {
  readonly config: CompleteConfig;
  readonly id: bigint;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  readonly absences: AbsenceTracker;
  term = 0;
  vote = 0n;
  /** The current leader, or 0n if it is unknown. */
  leader = 0n;
  role: Role = "follower";
  /** Messages to other members that can be sent immediately. */
  messages: Message[] = [];
  /** Messages to other members or to this one that must wait until all earlier state is durable. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];
  readOnly = new ReadOnly();
  /** Read requests that arrived before this leader committed an entry in its term. */
  postponedReads: Message[] = [];
  /** The target of the leadership transfer in progress, or 0n if there is none. */
  leadTransferee = 0n;
  /** The stall that the transfer in progress names as its reason, or 0. See `Reluctance`. */
  transferStallMs = 0;
  reluctance: Reluctance = { delayTicks: 0, minLeaderStallMs: 0, declinesPlainTransfers: false };
  /**
   * An upper bound on the index of the latest configuration change. The leader accepts no new
   * change until it is applied.
   */
  pendingConfIndex = 0;
  /**
   * A lower bound on the payload size of the entries that this leader has appended but not yet
   * applied.
   */
  uncommittedBytes = 0;
  /**
   * Ticks since the last election or message from the leader. On the leader, it counts ticks since
   * the last quorum check.
   */
  electionElapsed = 0;
  randomizedElectionTick = 0;
  heartbeatElapsed = 0;
  /** On the leader, the last index of the log at the previous periodic heartbeat. */
  lastIndexAtHeartbeat = Number.POSITIVE_INFINITY;
  /** On a follower, the index in its latest acknowledgement of an append in this term. */
  acknowledgedIndex = 0;
  /** Set while the log may lack something that this member has acknowledged. */
  doubt: Doubt | undefined;
  #ledTerm = 0;

  /**
   * Creates a core without loading its hard state or configuration. Use `openCore` to get a usable
   * one.
   */
  constructor(config: RaftConfig) {
    this.config = completeConfig(config);
    this.id = config.id;
    const { storage, maxCommittedSizePerReady, maxInflightMsgs, maxInflightBytes } = this.config;
    this.log = new RaftLog(storage, maxCommittedSizePerReady, config.onDiscard);
    this.tracker = new Tracker({
      maxInflightMessages: maxInflightMsgs,
      maxInflightBytes,
    });
    this.absences = new AbsenceTracker(config.absences ?? noAbsences);
  }

  /**
   * Queues a message, either for immediate sending or until pending writes are durable, depending
   * on its type.
   */
  send(message: MessageDraft): void {
    if (message.from === 0n) message.from = this.id;
    const { type } = message;
    const isElection =
      type === MessageType.vote ||
      type === MessageType.voteResp ||
      type === MessageType.preVote ||
      type === MessageType.preVoteResp;
    if (isElection) assert(message.term !== 0, "a vote message must have a term");
    // Forwarded proposals and reads carry no term, so that the receiver can accept them even if the
    // term has changed.
    else if (type === MessageType.prop || type === MessageType.readIndex) message.term = 0;
    else message.term = this.term;
    if (waitsForDisk(type) && !this.#skipsDiskWait(type)) {
      this.messagesAfterAppend.push(message);
      return;
    }
    assert(message.to !== this.id, "a message to the local member must wait for durable storage");
    this.messages.push(message);
  }

  #skipsDiskWait(type: MessageType): boolean {
    return type === MessageType.vote && this.config.voteRequestsBeforeDisk;
  }

  /** Returns whether this member may campaign: it must be a voter and have no pending snapshot. */
  isPromotable(): boolean {
    const own = this.tracker.progress(this.id);
    return own !== undefined && !own.isLearner && this.log.unstable.snapshot === undefined;
  }

  /** Describes this member's log to a member in doubt. */
  report(nonce: number): Report {
    const { log, doubt } = this;
    const last = { index: log.lastIndex(), term: log.lastTerm() };
    return {
      nonce,
      last,
      held: doubt?.loss.held ?? last,
      commit: Math.max(log.committed, doubt?.loss.commit ?? 0),
      commitTerm: Math.max(log.term(log.committed) ?? 0, doubt?.loss.commitTerm ?? 0),
      ledTerm: this.#ledTerm,
      applied: log.applied,
      voters: this.tracker.voters,
      joiners: joinersIn(log.entriesFrom(log.applied + 1, Number.POSITIVE_INFINITY) ?? []),
      spans: doubt?.spans ?? [],
      absences: this.absences.record,
    };
  }

  becomeFollower(term: number, leader: bigint): void {
    this.#reset(term);
    this.leader = leader;
    this.role = "follower";
    this.config.trace?.(`became follower at term ${term}`);
  }

  becomeCandidate(): void {
    assert(this.role !== "leader", "a leader cannot become a candidate");
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.role = "candidate";
    this.config.trace?.(`became candidate at term ${this.term}`);
  }

  /** Starts a pre-vote, which changes neither the term nor the vote. */
  becomePreCandidate(): void {
    assert(this.role !== "leader", "a leader cannot become a pre-candidate");
    this.tracker.clearVotes();
    this.leader = 0n;
    this.role = "preCandidate";
    this.config.trace?.(`became pre-candidate at term ${this.term}`);
  }

  /** Becomes the leader. The caller must then append the first entry of the term. */
  becomeLeader(): void {
    assert(this.role !== "follower", "a follower cannot become the leader without an election");
    this.#reset(this.term);
    this.leader = this.id;
    this.role = "leader";
    this.#ledTerm = this.term;
    const own = this.tracker.progress(this.id);
    assert(own !== undefined, "the leader must be in its own configuration");
    own.becomeReplicate();
    own.recentActive = true;
    // Assume that any unapplied entry could be a configuration change. This avoids scanning the
    // log.
    this.pendingConfIndex = this.log.lastIndex();
    this.config.trace?.(`became leader at term ${this.term}`);
  }

  #reset(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = 0n;
    }
    this.leader = 0n;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.lastIndexAtHeartbeat = Number.POSITIVE_INFINITY;
    this.acknowledgedIndex = 0;
    const { electionTick, random } = this.config;
    this.randomizedElectionTick = electionTick + random.below(electionTick);
    this.leadTransferee = 0n;
    this.tracker.reset(this.id, this.log.lastIndex());
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.readOnly = new ReadOnly();
    this.postponedReads = [];
  }

  /**
   * Discards the entries that are neither durable nor committed, and the queued acknowledgements
   * for them. Returns the new last index. See `RawNode.abandonUnstable`.
   */
  abandonUnstable(): number {
    const dropped = this.log.abandonUnstable();
    const last = this.log.lastIndex();
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payloadSizeOf(dropped));
    this.pendingConfIndex = Math.min(this.pendingConfIndex, last);
    this.messagesAfterAppend = this.messagesAfterAppend.filter(
      (message) => message.type !== MessageType.appResp || message.index <= last,
    );
    return last;
  }
}
