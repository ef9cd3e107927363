// The state of one member of a raft group, and what all of its roles share: terms, time in ticks, the two
// queues of messages. Ticks and messages come in through step.ts. What a role does with them stands in
// leader.ts, follower.ts and candidate.ts; elections in election.ts, configurations in reconfigure.ts.
// Invariant: what `messagesAfterAppend` says is true only when all that came before it is durable.

import { assert } from "../../base/assert.ts";
import { payloadSizeOf } from "./entry-size.ts";
import { type MessageDraft, waitsForDisk } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import { type CompleteConfig, completeConfig, type RaftConfig } from "./raft-config.ts";
import { RaftLog } from "./raft-log.ts";
import { ReadOnly } from "./read-only.ts";
import type { ReadState, Role } from "./ready.ts";
import { Tracker } from "./tracker/tracker.ts";

export class RaftCore {
  readonly config: CompleteConfig;
  readonly id: bigint;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  term = 0;
  vote = 0n;
  /** 0n while none is known. */
  leader = 0n;
  role: Role = "follower";
  /** To others; they may leave at once. */
  messages: Message[] = [];
  /** To others and to this member; they leave when everything before them is durable. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];
  readOnly = new ReadOnly();
  /** Read requests that came before this leader had committed something in its term. */
  postponedReads: Message[] = [];
  /** Who is to lead next; 0n while no transfer is under way. */
  leadTransferee = 0n;
  /** No configuration change is proposed before this entry is applied: it may be one. */
  pendingConfIndex = 0;
  /** Payload of the leader's entries that are not applied yet, or less. */
  uncommittedBytes = 0;
  /** Ticks since the last election began, or since the last word from the leader. */
  electionElapsed = 0;
  randomizedElectionTick = 0;
  heartbeatElapsed = 0;

  /** Knows nothing of its storage's state yet: see `openCore`. */
  constructor(config: RaftConfig) {
    this.config = completeConfig(config);
    this.id = config.id;
    const { storage, maxCommittedSizePerReady, maxInflightMsgs, maxInflightBytes } = this.config;
    this.log = new RaftLog(storage, maxCommittedSizePerReady);
    this.tracker = new Tracker({
      maxInflightMessages: maxInflightMsgs,
      maxInflightBytes,
    });
  }

  /** Queues a message: at once or behind the disk, as its kind demands. */
  send(message: MessageDraft): void {
    if (message.from === 0n) message.from = this.id;
    const { type } = message;
    const isElection =
      type === MessageType.vote ||
      type === MessageType.voteResp ||
      type === MessageType.preVote ||
      type === MessageType.preVoteResp;
    if (isElection) assert(message.term !== 0, "a vote is for a term");
    // Those two are forwarded like something local: whoever leads by then may take them.
    else if (type === MessageType.prop || type === MessageType.readIndex) message.term = 0;
    else message.term = this.term;
    if (waitsForDisk(type) && !this.#goesEarly(type)) {
      this.messagesAfterAppend.push(message);
      return;
    }
    assert(message.to !== this.id, "a member sends itself only what waits for its disk");
    this.messages.push(message);
  }

  #goesEarly(type: MessageType): boolean {
    return type === MessageType.vote && this.config.voteRequestsBeforeDisk;
  }

  /** It votes, and it is not about to be replaced by a snapshot. */
  isPromotable(): boolean {
    const own = this.tracker.progress(this.id);
    return own !== undefined && !own.isLearner && this.log.unstable.snapshot === undefined;
  }

  becomeFollower(term: number, leader: bigint): void {
    this.#reset(term);
    this.leader = leader;
    this.role = "follower";
    this.config.trace?.(`became follower at term ${term}`);
  }

  becomeCandidate(): void {
    assert(this.role !== "leader", "a leader does not campaign");
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.role = "candidate";
    this.config.trace?.(`became candidate at term ${this.term}`);
  }

  /** Neither the term nor the vote change: a pre-election binds nobody. */
  becomePreCandidate(): void {
    assert(this.role !== "leader", "a leader does not campaign");
    this.tracker.clearVotes();
    this.leader = 0n;
    this.role = "preCandidate";
    this.config.trace?.(`became pre-candidate at term ${this.term}`);
  }

  /** The caller appends the first entry of the term. */
  becomeLeader(): void {
    assert(this.role !== "follower", "a follower has to campaign first");
    this.#reset(this.term);
    this.leader = this.id;
    this.role = "leader";
    const own = this.tracker.progress(this.id);
    assert(own !== undefined, "a leader is in its own configuration");
    own.becomeReplicate();
    own.recentActive = true;
    // Whether the log's end holds a configuration change that is not applied is not looked up: until
    // all of it is applied there may be one.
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
   * Takes back the entries that are neither durable nor committed, with all that was said about them
   * (see RawNode.abandonUnstable). Returns the new last index.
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
