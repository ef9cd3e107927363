// Applies committed entries in order, exactly once, and delivers each result to its proposer.
//
// Long work is split into time slices with a turn of the event loop between them, so that
// heartbeats and reads continue. A slice usually ends between two entries, but one entry can take
// seconds, such as a delete of a million keys. The state machine returns such an entry as steps,
// and the applier pauses its transaction:
//
// 1. The applier runs steps until the slice is over. The store's write transaction is open at every
//    yield.
// 2. It calls `WriteTxn.pause` before returning to the event loop. That hides the transaction's
//    changes from all reads.
// 3. The next slice calls `resume` and continues.
// 4. The last step ends the transaction, which raises the revision and makes all its changes
//    visible at once. Only then does `index` advance and the proposer get its reply.
//
// Invariant: outside a slice, readers and the database see exactly the state after entry `index`.
// It holds because the pause happens synchronously after the last step of a slice, no other entry
// starts before this one ends, and flushes and snapshots wait for the open transaction. An `await`
// between a step and the pause would break it, and so would a yield outside a transaction (which is
// asserted). Steps must also not depend on where they pause, because every member slices
// differently.
//
// Applying a long entry in one piece would block heartbeats for long enough to trigger an election.
// Splitting it into several entries would give up its atomicity and its single revision.
//
// Linearizable reads can be served during the pause (see applied-poll.ts), but only until some
// member makes the entry visible. A member that finishes first therefore holds back the last step
// for a bounded time while slower members still have reads waiting.
//
// The Raft core limits the bytes of entries that it hands out before they are applied. A short
// entry can change many keys, so that limit does not bound memory. While the store is backlogged,
// the applier waits between two entries until a flush has freed memory. This also holds on
// followers and during the replay at startup.
//
// While the database is cold, the applier also waits for the blocks that an entry needs, either
// before the entry or in a pause (see mvcc/state/prefetcher.ts).

import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { sliceMsAfter } from "../../../io/time/time-slicer.ts";
import { entryPrefixBytes, hasPrefix } from "../../../wire/write-numbers.ts";
import type { PendingLoad } from "../../mvcc/state/prefetcher.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Entry } from "../../raft/types.ts";
import { EntryPrefetch } from "../apply/entry-prefetch.ts";
import { isUnfinished, type Outcome, type ReplyResult } from "../apply/outcome.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { DamageContainment } from "../damage/damage-containment.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import { minPauseMs, type PauseCause } from "../metrics/pauses.ts";
import { maxKeptBytes } from "./kept-replies.ts";
import { LateReplies } from "./late-replies.ts";
import type { Proposals, Proposer } from "./proposals.ts";
import { SequenceTable, type SequenceTableOptions } from "./sequence-table.ts";
import type { WatchDelivery } from "./watch-delivery.ts";

export interface ApplierOptions extends SequenceTableOptions {
  /**
   * Makes the applier pause for this long after every step of an entry. Used in simulations, where
   * work takes no time.
   */
  readonly applyPauseMs?: number | undefined;
}

export interface ApplierDependencies {
  readonly clock: Clock;
  readonly store: Store;
  readonly stateMachine: StateMachine;
  readonly proposals: Proposals;
  readonly metrics: MemberMetrics;
  readonly raw: { readonly term: number };
  readonly delivery: Pick<WatchDelivery, "admitsEntry">;
  readonly containment: Pick<DamageContainment, "contain" | "undoForRetry">;
  /** Called after each slice that ends on an entry boundary. */
  onApplied(): void;
  /** Called after a late reply has been sent or has failed (late-replies.ts). */
  onLateReply(): void;
  /**
   * Returns true if another member has waiting reads and is still working on the entry at `index`.
   */
  hasReadersBefore(index: number): boolean;
  /**
   * Runs a deferred slice unless the member has stopped. An exception from the slice is fatal to
   * the member.
   */
  guard(slice: () => void): void;
}

interface Batch {
  readonly entries: readonly Entry[];
  readonly onDone: () => void;
  readonly committedMs: number;
}

/**
 * Maximum duration of a slice. A typical batch fits into one slice and needs no extra turn of the
 * event loop.
 */
const maxSliceMs = 4;
const minSliceMs = 0.25;
/**
 * Number of short entries that are applied between two reads of the clock. Applying a put takes
 * little longer than reading the clock.
 */
const entriesPerClockCheck = 64;
/**
 * An entry that has taken at least this long delays its last step for slower members. The delay is
 * at most twice the time that the entry took, and at most `maxHoldMs`.
 */
const minHeldEntryMs = 20;
const maxHoldMs = 1000;
const holdPollMs = 1;
const backlogPollMs = 5;

export class Applier {
  /** Index of the last applied entry. */
  index: number;
  /** False during the replay at startup, when there are no clients to yield to. */
  isTimeSliced = false;
  /** While a proposer is being answered, the time that the steps of its entry took. Otherwise 0. */
  answeredEntryMs = 0;
  /** Returns true if clients' writes cannot be proposed until the applier has made progress. */
  hasWaitingWrites = () => false;
  readonly lateReplies: LateReplies;
  /** The owner must reset it whenever it changes `index`. */
  readonly sequences: SequenceTable;
  readonly #pauseMs: number | undefined;
  readonly #dependencies: ApplierDependencies;
  readonly #batches: Batch[] = [];
  /**
   * Position of the current entry in the first batch. `#steps` holds its remaining steps while it
   * is paused.
   */
  #position = 0;
  #steps: Steps<Outcome> | undefined;
  /** The index of an entry whose reply needs a damaged block. */
  #unanswerableIndex = 0;
  readonly #prefetch: EntryPrefetch;
  /** The load that the next slice waits for. */
  #load: PendingLoad;
  /** Set while no entry may follow one that ran into damage. */
  #containing: Promise<void> | undefined;
  #sliceEndMs = 0;
  /**
   * Time at which the current entry first paused. `#holdEndMs` is the deadline for holding back its
   * last step.
   */
  #firstPauseMs = 0;
  #holdEndMs: number | undefined;
  /** The time at which the queue was last empty, and that at which the last slice began. */
  #busySinceMs = 0;
  #sliceStartMs = 0;
  /** The time at which the current entry began its steps, if it has any. */
  #stepsStartMs: number | undefined;
  readonly #idleWaiters: (() => void)[] = [];

  constructor(options: ApplierOptions, dependencies: ApplierDependencies) {
    this.#pauseMs = options.applyPauseMs;
    this.#dependencies = dependencies;
    this.#prefetch = new EntryPrefetch(dependencies.store.prefetcher, () => this.#queuedEntries());
    this.index = dependencies.store.consistentIndex;
    const appliedIndex = () => this.index;
    this.sequences = new SequenceTable(options, { store: dependencies.store, appliedIndex });
    dependencies.stateMachine.isAwaited = (idPrefix, idCounter) =>
      dependencies.proposals.has(idPrefix, idCounter);
    const answer = this.#answerLate.bind(this);
    this.lateReplies = new LateReplies(this.#pauseMs, { ...dependencies, answer });
    dependencies.stateMachine.lateReplies.takesLateReply = () => this.lateReplies.hasRoom;
  }

  get isIdle(): boolean {
    return this.#batches.length === 0;
  }

  /** The time at which the current entry reached the applier. Undefined while it is idle. */
  get committedMs(): number | undefined {
    return this.#batches[0]?.committedMs;
  }

  /** Index of the paused entry if it has more than its last step left, and otherwise 0. */
  get unfinishedIndex(): number {
    return this.#steps && !this.#dependencies.store.hasPreparedEvents ? this.index + 1 : 0;
  }

  /**
   * Queues entries and calls `onDone` once they are applied. This usually happens before `add`
   * returns.
   */
  add(entries: readonly Entry[], onDone: () => void): void {
    const committedMs = this.#dependencies.clock.now();
    if (this.#batches.push({ entries, onDone, committedMs }) === 1) this.#runSlice(maxSliceMs);
  }

  /** Resolves when all queued entries are applied and answered. It may never resolve if the member stops. */
  async whenIdle(): Promise<void> {
    while (!this.isIdle || this.lateReplies.length > 0)
      await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
  }

  /** `waitedFor` is the reason why this slice was deferred, if it was. */
  #runSlice(ms: number, waitedFor?: PauseCause): void {
    const { clock, metrics } = this.#dependencies;
    let nowMs = clock.now();
    if (waitedFor === undefined) this.#busySinceMs = nowMs;
    else if (nowMs - this.#busySinceMs >= minPauseMs)
      metrics.pauses.mark(waitedFor, this.#sliceStartMs, nowMs);
    this.#sliceStartMs = nowMs;
    this.#sliceEndMs = this.isTimeSliced ? nowMs + ms : Number.POSITIVE_INFINITY;
    // A batch can arrive in every turn of the event loop, so a queue would never shrink if a slice
    // applied only one.
    const isResuming = this.#steps !== undefined;
    while (this.#continueBatch(nowMs) && !this.isIdle && !isResuming) {
      nowMs = clock.now();
      if (nowMs >= this.#sliceEndMs) break;
    }
    if (!this.isIdle) this.#scheduleSlice();
    else this.#wakeIdleWaiters();
  }

  #wakeIdleWaiters(): void {
    while (this.#idleWaiters.length > 0) this.#idleWaiters.pop()?.();
  }

  /** Works on the first batch. Returns true if that has finished it. */
  #continueBatch(nowMs: number): boolean {
    const { clock, metrics } = this.#dependencies;
    const { entries, onDone } = this.#batches[0] as Batch;
    try {
      if (this.#steps) {
        // Start no further entry in this slice, so that a flush gets a chance to run between two long
        // entries.
        this.#dependencies.store.openTxn?.resume();
        this.#runSteps(this.#steps);
      } else {
        metrics.applyTimes.begin(nowMs);
        if (!this.#dependencies.store.isBacklogged) this.#applySome(entries);
      }
    } catch (error) {
      this.#contain(error, entries[this.#position] as Entry);
    }
    if (!this.#steps) {
      metrics.applyTimes.end(clock.now());
      this.#dependencies.onApplied();
    }
    if (this.#position < entries.length) return false;
    this.#position = 0;
    onDone();
    this.#batches.shift();
    return true;
  }

  /** Handles an entry that has thrown. Rethrows the error unless the member can live with it. */
  #contain(error: unknown, entry: Entry): void {
    const { containment, proposals, stateMachine } = this.#dependencies;
    const { idPrefix, idCounter } = stateMachine;
    const keepsReply = stateMachine.keptReplyBytes > 0 && entry.index !== this.#unanswerableIndex;
    const isAwaited = proposals.has(idPrefix, idCounter);
    if ((keepsReply || isAwaited) && containment.undoForRetry(error, isAwaited)) {
      // Perhaps only the reply needs the damaged block. The next slice applies the entry without one.
      this.#unanswerableIndex = entry.index;
      proposals.take(idPrefix, idCounter)?.fail(error.code, error.message);
      this.#steps = this.#holdEndMs = this.#stepsStartMs = undefined;
      return;
    }
    const contained = containment.contain(error, entry);
    const proposer = proposals.take(idPrefix, idCounter);
    this.#unanswerableIndex = entry.index;
    this.#finishEntry(error as Outcome);
    this.#containing = contained.then(({ code, message }) => {
      this.#containing = undefined;
      proposer?.fail(code, message);
    });
  }

  #applySome(entries: readonly Entry[]): void {
    this.#load = this.#containing;
    if (this.#load) return;
    const { stateMachine, raw, store, delivery } = this.#dependencies;
    const { term } = raw;
    while (this.#position < entries.length) {
      const entry = entries[this.#position] as Entry;
      assert(entry.index === this.index + 1, "a committed entry arrived out of order");
      if (this.isTimeSliced) this.#load = this.#prefetch.before(entry);
      if (this.#load) return;
      if (this.isTimeSliced && !delivery.admitsEntry(entry.index, entry.data.length)) return;
      const isNumbered = hasPrefix(entry.data, 0, entry.data.length, entryPrefixBytes);
      const keepsReply = isNumbered && entry.index !== this.#unanswerableIndex;
      stateMachine.keptReplyBytes = keepsReply ? maxKeptBytes : 0;
      const result = stateMachine.apply(entry, term);
      if (isUnfinished(result)) this.#runSteps(result);
      else this.#finishEntry(result);
      if (this.#steps) return;
      const checksLimits = result !== undefined || this.#position % entriesPerClockCheck === 0;
      if (checksLimits && (this.#isTimeUp() || store.isBacklogged)) return;
    }
  }

  /** Yields the queued entries, starting with the current one. */
  *#queuedEntries(): Generator<Entry> {
    let position = this.#position;
    for (const { entries } of this.#batches) {
      for (; position < entries.length; position++) yield entries[position] as Entry;
      position = 0;
    }
  }

  #runSteps(steps: Steps<Outcome>): void {
    const pausesAlways = this.isTimeSliced && this.#pauseMs !== undefined;
    this.#stepsStartMs ??= this.#dependencies.clock.now();
    while (!this.#isHeld()) {
      const step = steps.next();
      if (step.done) return this.#finishEntry(step.value);
      const load = this.#dependencies.store.prefetcher.takePending();
      if (this.isTimeSliced) this.#load = load;
      if (this.#load || pausesAlways || this.#isTimeUp()) break;
    }
    const txn = this.#dependencies.store.openTxn;
    assert(txn !== undefined, "an entry paused outside a transaction");
    txn.pause();
    if (!this.#steps) this.#firstPauseMs = this.#dependencies.clock.now();
    this.#steps = steps;
  }

  /**
   * Returns true while the last step of the paused entry should wait. Once any member makes the
   * entry visible, reads on all other members must wait for it, and the members that serve reads
   * tend to be the slowest.
   */
  #isHeld(): boolean {
    const { store, clock } = this.#dependencies;
    if (!this.#steps || !store.hasPreparedEvents) return false;
    const nowMs = clock.now();
    const tookMs = nowMs - this.#firstPauseMs;
    if (tookMs < (this.#pauseMs ?? minHeldEntryMs)) return false;
    this.#holdEndMs ??= nowMs + Math.min(2 * tookMs, maxHoldMs);
    return nowMs < this.#holdEndMs && this.#dependencies.hasReadersBefore(this.index + 1);
  }

  #finishEntry(refusal: Outcome): void {
    const { stateMachine, proposals, metrics, clock } = this.#dependencies;
    const { idPrefix, idCounter, writer } = stateMachine;
    this.#steps = undefined;
    this.#holdEndMs = undefined;
    const { data } = (this.#batches[0] as Batch).entries[this.#position++] as Entry;
    this.index++;
    metrics.applyTimes.count(refusal === undefined);
    const proposer = this.sequences.onApplied(data, proposals.take(idPrefix, idCounter));
    const startMs = this.#stepsStartMs;
    const { lateReply } = stateMachine.lateReplies;
    if (startMs !== undefined) this.answeredEntryMs = clock.now() - startMs;
    this.#stepsStartMs = stateMachine.lateReplies.lateReply = undefined;
    if (this.index === this.#unanswerableIndex) proposer?.reply(writer.buffer, 0, 0);
    else if (refusal) proposer?.fail(refusal.code, refusal.message);
    else if (!lateReply) proposer?.reply(writer.buffer, writer.start, writer.end);
    else if (proposer) this.lateReplies.add(proposer, lateReply, startMs as number);
    this.answeredEntryMs = 0;
  }

  #answerLate(proposer: Proposer, result: ReplyResult, tookMs: number): void {
    this.answeredEntryMs = tookMs;
    if ("code" in result) proposer.fail(result.code, result.message);
    else proposer.reply(result.buffer, result.start, result.end);
    this.answeredEntryMs = 0;
    this.#wakeIdleWaiters();
    this.#dependencies.onLateReply();
  }

  #isTimeUp(): boolean {
    return this.#dependencies.clock.now() >= this.#sliceEndMs;
  }

  /**
   * Schedules the next slice. It uses callbacks instead of awaiting a time slicer, because a
   * typical batch must not allocate a promise, and a paused entry must be hidden before any other
   * code runs.
   */
  #scheduleSlice(cause: PauseCause = "apply"): void {
    const { clock, guard, store } = this.#dependencies;
    if (this.#load) {
      void this.#load.then(() => this.#scheduleSlice("disk-read"));
      this.#load = undefined;
      return;
    }
    const pausedMs = clock.now();
    const slice = () => {
      // Short slices favour reads, but leave less than half of a busy thread to the entry.
      // A stream of brief entries gets full ones, or a follower would fall behind its leader.
      const isLong = this.#steps && pausedMs - this.#firstPauseMs >= minHeldEntryMs;
      const isShort = isLong && !this.hasWaitingWrites();
      const ms = isShort ? sliceMsAfter(clock.now() - pausedMs, minSliceMs) : maxSliceMs;
      this.#runSlice(Math.min(maxSliceMs, ms), cause);
    };
    let pauseMs = this.#pauseMs ?? (this.#isHeld() ? holdPollMs : undefined);
    if (!this.#steps && store.isBacklogged) {
      pauseMs = backlogPollMs;
      cause = store.backend.compactionState === "stalling" ? "compaction" : "flush";
    }
    if (pauseMs === undefined) setImmediate(guard, slice);
    else clock.setTimer(pauseMs, () => guard(slice));
  }
}
