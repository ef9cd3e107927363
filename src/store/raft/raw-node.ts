// RawNode is the entry point of the Raft core. Its design follows etcd-io/raft
// (https://github.com/etcd-io/raft); see README.md in this directory.
//
// The core is a deterministic state machine with no I/O or timers. The caller feeds it ticks,
// proposals, messages and storage responses, and carries out the work in each Ready. The same
// inputs always produce the same Readys.

import { assert } from "../../base/assert.ts";
import { encodeConfChange } from "../../wire/conf-change.ts";
import {
  ConfChangeType,
  type ConfChange as WireConfChange,
  type ConfChangeV2 as WireConfChangeV2,
} from "../../wire/generated/raft.ts";
import {
  type MembershipChange,
  membershipChangeOfV1,
  membershipChangeOfV2,
} from "./confchange/conf-change.ts";
import type { LogDoubt } from "./doubt/doubt.ts";
import { beginDoubt, stepDoubt } from "./doubt/step-doubt.ts";
import { repeatPreVote } from "./election.ts";
import { propose } from "./leader.ts";
import { isLocalMessage, isLocalThread, isResponse, makeMessage } from "./make-message.ts";
import { type ConfState, type Message, MessageType } from "./message.ts";
import type { RaftConfig } from "./raft-config.ts";
import type { RaftCore } from "./raft-core.ts";
import type { RaftStatus, Ready, Reluctance, Role, SoftState } from "./ready.ts";
import { applyMembershipChange } from "./reconfigure.ts";
import { sendAppend } from "./replication.ts";
import { openCore, startCampaign, step, tick } from "./step.ts";
import {
  storageAppend,
  storageAppendResponse,
  storageApply,
  storageApplyResponse,
  type Unwritten,
} from "./storage-messages.ts";
import { type Entry, EntryType, type HardState, type Proposal } from "./types.ts";

export type { RaftConfig } from "./raft-config.ts";

/** The reason why `step` rejected a message. */
export type StepError = "unknownPeer" | "dropped" | "local";

export class RawNode {
  readonly #core: RaftCore;
  readonly #isAsync: boolean;
  /** The soft and hard state as of the last Ready. */
  #softState: SoftState;
  #hardState: HardState;
  /** The local messages that `advance` steps for the outstanding Ready. */
  #onAdvance: Message[] = [];

  /** Starts as a follower with the state in `config.storage`. */
  constructor(config: RaftConfig) {
    this.#core = openCore(config);
    this.#isAsync = config.asyncStorageWrites ?? false;
    this.#softState = { leader: this.#core.leader, role: this.#core.role };
    this.#hardState = this.#currentHardState();
    if (config.doubt) beginDoubt(this.#core, config.doubt);
  }

  /** Defined while the log may lack something that this member has acknowledged. */
  get doubt(): LogDoubt | undefined {
    return this.#core.doubt?.loss;
  }

  get id(): bigint {
    return this.#core.id;
  }

  get term(): number {
    return this.#core.term;
  }

  get commit(): number {
    return this.#core.log.committed;
  }

  get applied(): number {
    return this.#core.log.applied;
  }

  get lastIndex(): number {
    return this.#core.log.lastIndex();
  }

  /** The last index that is known to be durable on this member, or that a pending snapshot covers. */
  get stableIndex(): number {
    return this.#core.log.unstable.offset - 1;
  }

  /** True while entries after `stableIndex` are applied or being applied. See `applyUnwritten`. */
  get isAheadOfStorage(): boolean {
    return this.#core.log.isAheadOfStorage;
  }

  /** Returns the committed entries after `index`, which must not be below the applied index. */
  committedAfter(index: number): readonly Entry[] {
    const { log } = this.#core;
    return log.slice(index + 1, log.committed + 1, Number.POSITIVE_INFINITY) ?? [];
  }

  /** Returns all entries after `index`, which must not be below the applied index. */
  entriesAfter(index: number): readonly Entry[] {
    const { log } = this.#core;
    if (index >= log.lastIndex()) return [];
    const entries = log.slice(index + 1, log.lastIndex() + 1, Number.POSITIVE_INFINITY);
    assert(entries !== undefined, "an unapplied entry has been compacted");
    return entries;
  }

  /** The current leader, or 0n if it is unknown. */
  get leader(): bigint {
    return this.#core.leader;
  }

  get role(): Role {
    return this.#core.role;
  }

  /** The target of the leadership transfer in progress, or 0n if there is none. */
  get leadTransferee(): bigint {
    return this.#core.leadTransferee;
  }

  /** The current membership configuration. */
  get confState(): ConfState {
    return this.#core.tracker.config;
  }

  status(): RaftStatus {
    const core = this.#core;
    return {
      id: core.id,
      term: core.term,
      vote: core.vote,
      commit: core.log.committed,
      applied: core.log.applied,
      lastIndex: core.log.lastIndex(),
      leader: core.leader,
      role: core.role,
      leadTransferee: core.leadTransferee,
      confState: core.tracker.config,
      progress: core.role === "leader" ? core.tracker.all.map((one) => one.status()) : [],
    };
  }

  /**
   * Initializes an empty log with one committed configuration change per founding member, at term
   * 1. Every founding member must be given the same list.
   */
  bootstrap(peers: readonly { readonly id: bigint; readonly context: Uint8Array }[]): void {
    const core = this.#core;
    assert(peers.length > 0, "bootstrap requires at least one member");
    assert(core.log.lastIndex() === 0, "bootstrap requires an empty log");
    this.#hardState = { term: 0, vote: 0n, commit: 0 };
    core.becomeFollower(1, 0n);
    const type = ConfChangeType.ConfChangeAddNode;
    const proposals = peers.map(({ id, context }) => ({
      type: EntryType.confChange,
      data: encodeConfChange({ type, nodeId: id, context }),
    }));
    core.log.committed = core.log.appendProposals(1, proposals);
    // Apply the changes now, so that the members are known immediately. Applying the entries later
    // is idempotent.
    for (const { id } of peers) this.applyConfChange({ type, nodeId: id });
  }

  /**
   * Advances the logical clock by one tick. Election and heartbeat timeouts are measured in ticks.
   */
  tick(): void {
    tick(this.#core);
  }

  /**
   * The number of ticks after which `tick` may have an effect, if no other input arrives. It is 1
   * unless this member follows a leader.
   */
  get ticksUntilWork(): number {
    const { role, leader, config, electionElapsed } = this.#core;
    if (role !== "follower" || leader === 0n) return 1;
    return Math.max(1, config.electionTick - electionElapsed);
  }

  campaign(): void {
    startCampaign(this.#core);
  }

  get usesPreVote(): boolean {
    return this.#core.config.preVote;
  }

  /** The voters that have not answered this member's campaign. */
  get awaitedVoters(): readonly bigint[] {
    return this.#core.tracker.awaitedVoters();
  }

  /** Repeats a pre-candidate's open requests. Unlike `campaign`, it keeps the answers so far. */
  repeatPreVote(): void {
    repeatPreVote(this.#core);
  }

  /**
   * Appends proposals to the log or forwards them to the leader, or returns "dropped". An accepted
   * proposal can still be lost. The leader replaces a configuration change that is not allowed now
   * with an empty entry.
   */
  propose(proposals: readonly Proposal[]): "dropped" | undefined {
    if (this.#core.role === "leader") return propose(this.#core, proposals);
    const message = makeMessage(MessageType.prop, 0n, this.#core.id);
    message.entries = proposals.map(({ type, data }) => ({ term: 0, index: 0, type, data }));
    return step(this.#core, message);
  }

  /**
   * Updates the configuration. Call this only when the state machine applies a committed
   * configuration change. If the state machine rejects the change, either skip the call or set the
   * change's node ids to 0n.
   */
  applyConfChange(change: MembershipChange | WireConfChange | WireConfChangeV2): ConfState {
    if ("procedure" in change) return applyMembershipChange(this.#core, change);
    const decoded =
      "changes" in change ? membershipChangeOfV2(change) : membershipChangeOfV1(change);
    return applyMembershipChange(this.#core, decoded);
  }

  /**
   * Processes a message from another member or a response from local storage. Returns undefined
   * unless it is rejected.
   */
  step(message: Message): StepError | undefined {
    const { type, from } = message;
    if (!isLocalThread(from)) {
      if (isLocalMessage(type)) return "local";
      const concernsDoubt = this.#core.doubt !== undefined || message.context.length > 0;
      if (concernsDoubt && from !== this.id && stepDoubt(this.#core, message)) return undefined;
      if (this.#core.absences.defers(message)) return undefined;
      if (isResponse(type) && this.#core.tracker.progress(from) === undefined) return "unknownPeer";
    }
    return step(this.#core, message);
  }

  /**
   * Requests a ReadState for `context`, which must be unique. The request is silently lost if there
   * is no leader, a message is dropped or the term changes. The caller then retries with a new
   * context.
   */
  readIndex(context: Uint8Array): void {
    const message = makeMessage(MessageType.readIndex, 0n);
    message.entries = [{ term: 0, index: 0, type: EntryType.normal, data: context }];
    step(this.#core, message);
  }

  /**
   * Asks the leader to transfer leadership to `id`. The leader aborts the transfer after one
   * election timeout, or when it is asked to transfer to itself. `stallMs` is the leader's disk
   * stall, if that is the reason.
   */
  transferLeader(id: bigint, stallMs = 0): void {
    const message = makeMessage(MessageType.transferLeader, 0n, id);
    message.index = stallMs;
    step(this.#core, message);
  }

  /**
   * Lets committed commands be applied before this member has written them. That is safe, because a
   * quorum of other members has them on disk. While `isAheadOfStorage` holds, the caller must neither
   * store the applied state nor compact the log beyond `stableIndex`.
   */
  applyUnwritten(isAllowed: boolean): void {
    this.#core.log.appliesUnwritten = isAllowed;
  }

  setReluctance(reluctance: Reluctance): void {
    this.#core.reluctance = reluctance;
  }

  /** Ticks that this member waits longer than a healthy one before it campaigns. */
  get campaignDelayTicks(): number {
    return this.#core.reluctance.delayTicks;
  }

  /**
   * Makes a follower forget a leader that is known to be down, so that it can grant votes without
   * waiting for the election timeout.
   */
  forgetLeader(): void {
    step(this.#core, makeMessage(MessageType.forgetLeader, 0n));
  }

  /** Reports that a message to `id` could not be delivered. `isGone` means that it has exited. */
  reportUnreachable(id: bigint, isGone = false): void {
    step(this.#core, { ...makeMessage(MessageType.unreachable, 0n, id), reject: isGone });
  }

  /**
   * Reports the outcome of a snapshot transfer to `id`. Replication to `id` is paused until then,
   * so every transfer must be reported.
   */
  reportSnapshot(id: bigint, ok: boolean): void {
    const message = makeMessage(MessageType.snapStatus, 0n, id);
    message.reject = !ok;
    step(this.#core, message);
  }

  /** Returns true if a voter acknowledges entries, but is not counted until its return is durable. */
  isReturning(id: bigint): boolean {
    return this.#core.absences.isReturning(id);
  }

  /** Reports the outcome of storing `Ready.absences`. */
  reportAbsencesStored(isDurable: boolean): void {
    for (const message of this.#core.absences.onStored(isDurable)) this.step(message);
  }

  /**
   * Sends `id` as many entries as its window allows. Call this when more of its backlog has been
   * read.
   */
  sendAppends(id: bigint): void {
    const progress = this.#core.tracker.progress(id);
    if (this.#core.role !== "leader" || progress === undefined) return;
    while (sendAppend(this.#core, progress, false));
  }

  /** Commits up to a position that a peer knows to be committed, if this follower's log has it. */
  learnCommit({ index, term }: { readonly index: number; readonly term: number }): void {
    if (this.#core.role !== "leader") this.#core.log.maybeCommit(index, term);
  }

  /** Overrides the current randomized election timeout. */
  setElectionTimeout(ticks: number): void {
    this.#core.randomizedElectionTick = ticks;
  }

  hasReady(): boolean {
    const core = this.#core;
    if (core.messages.length > 0 || core.messagesAfterAppend.length > 0) return true;
    if (core.log.unstable.hasNext() || core.log.hasNextCommitted(!this.#isAsync)) return true;
    if (core.readStates.length > 0 || core.log.unstable.nextSnapshot() !== undefined) return true;
    return this.#hasNewSoftState() || this.#hasNewHardState() || core.absences.hasWork;
  }

  /**
   * Returns the pending work. The caller must carry it out, because later calls do not return it
   * again.
   */
  ready(): Ready {
    const core = this.#core;
    const entries = core.log.unstable.next();
    const committedEntries = core.log.nextCommitted(!this.#isAsync);
    const softState = this.#hasNewSoftState()
      ? { leader: core.leader, role: core.role }
      : undefined;
    const hardState = this.#hasNewHardState() ? this.#currentHardState() : undefined;
    const snapshot = core.log.unstable.nextSnapshot();
    const ready: Ready = {
      softState,
      hardState,
      readStates: core.readStates,
      entries,
      snapshot,
      committedEntries,
      messages: this.#takeMessages({ entries, hardState, snapshot }, committedEntries),
      mustSync:
        entries.length > 0 ||
        core.term !== this.#hardState.term ||
        core.vote !== this.#hardState.vote,
      absences: core.absences.take(),
    };
    if (softState !== undefined) this.#softState = softState;
    if (hardState !== undefined) this.#hardState = hardState;
    core.readStates = [];
    core.log.unstable.accept();
    if (committedEntries.length > 0) core.log.acceptApplying(committedEntries, !this.#isAsync);
    return ready;
  }

  #takeMessages(unwritten: Unwritten, committed: readonly Entry[]): readonly Message[] {
    const core = this.#core;
    const { messages, messagesAfterAppend } = core;
    if (this.#isAsync) {
      const append = storageAppend(core, unwritten);
      if (append !== undefined) messages.push(append);
      if (committed.length > 0) messages.push(storageApply(core, committed));
    } else {
      assert(this.#onAdvance.length === 0, "advance must be called before the next Ready");
      for (const message of messagesAfterAppend) {
        if (message.to === core.id) this.#onAdvance.push(message);
        else messages.push(message);
      }
      const appended = storageAppendResponse(core, unwritten.snapshot);
      if (appended !== undefined) this.#onAdvance.push(appended);
      if (committed.length > 0) this.#onAdvance.push(storageApplyResponse(core, committed));
    }
    core.messages = [];
    core.messagesAfterAppend = [];
    return messages;
  }

  /**
   * Reports that the last Ready has been persisted, sent and applied. Do not call this with
   * asynchronous storage writes.
   */
  advance(): void {
    assert(!this.#isAsync, "advance must not be called with asynchronous storage writes");
    const messages = this.#onAdvance;
    this.#onAdvance = [];
    for (const message of messages) step(this.#core, message);
  }

  /**
   * Recovers from a failed write in a single-member cluster, where no other member can have seen
   * the entries. It discards the uncommitted entries that are not in storage and returns the new
   * last index. The next Ready repeats any hard state that was not stored. The caller must never
   * step the responses of the failed writes.
   */
  abandonUnstable(): number {
    const core = this.#core;
    const { voters, votersOutgoing, learners } = core.tracker.config;
    assert(
      voters.length === 1 && voters[0] === core.id && votersOutgoing.length + learners.length === 0,
      "abandonUnstable requires a single-member cluster",
    );
    const last = core.abandonUnstable();
    this.#hardState = core.config.storage.initialState().hardState;
    return last;
  }

  #currentHardState(): HardState {
    const { term, vote, log } = this.#core;
    return { term, vote, commit: log.committed };
  }

  #hasNewSoftState(): boolean {
    return this.#softState.leader !== this.#core.leader || this.#softState.role !== this.#core.role;
  }

  #hasNewHardState(): boolean {
    const { term, vote, log } = this.#core;
    const last = this.#hardState;
    return last.term !== term || last.vote !== vote || last.commit !== log.committed;
  }
}
