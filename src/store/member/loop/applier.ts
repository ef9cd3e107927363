// Applies committed entries, in order and each once, and tells who proposed them. What takes long, one entry or many,
// is done in slices with a turn of the event loop between them: the core goes on, and reads see the state after the last
// whole entry. The core hands out no more entries than its own bound before it hears that they are applied.
//
// A short entry can change many keys, so that bound does not limit memory. While the store is backlogged, the applier
// waits between two entries until a flush has made room. This also holds on followers and during the replay at startup.

import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { sliceMsAfter } from "../../../io/time/time-slicer.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Entry } from "../../raft/types.ts";
import { isUnfinished, type Outcome } from "../apply/outcome.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { WatchDelivery } from "../maintenance/watch-delivery.ts";
import type { MemberMetrics } from "../member-metrics.ts";
import type { Proposals } from "./proposals.ts";

export interface ApplierOptions {
  /** For simulations, where work takes no time: every step of an entry is a slice, and this time passes after it. */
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
  /** After a slice that has ended between two entries. */
  onApplied(): void;
  /** Whether another member serves reads from before the entry at `index` while it works on that. */
  isReadBefore(index: number): boolean;
  /** Runs a later slice, unless the member has stopped; what it throws ends the member. */
  guard(slice: () => void): void;
}

interface Batch {
  readonly entries: readonly Entry[];
  readonly onDone: () => void;
}

/** Usual batches fit into the first slice, and cost no further turn. */
const maxSliceMs = 4;
const minSliceMs = 0.25;
/** Of short entries; a put takes hardly longer than reading the clock. */
const entriesPerLook = 64;
/** The end of an entry that has taken so long waits for slower members: twice its own time and `maxHoldMs` at most. */
const heldFromMs = 20;
const maxHoldMs = 1000;
const holdLookMs = 1;
const backlogLookMs = 5;

export class Applier {
  /** Of the last entry that is applied. */
  index: number;
  /** While nobody is served, nobody needs a turn. */
  takesTurns = false;
  readonly #pauseMs: number | undefined;
  readonly #parts: ApplierDependencies;
  readonly #batches: Batch[] = [];
  /** Where it stands in the first batch, and what is left of that entry. */
  #at = 0;
  #steps: Steps<Outcome> | undefined;
  #sliceEndMs = 0;
  /** Of that entry: its first pause, and once only its end is left, how long that may wait. */
  #firstPauseMs = 0;
  #holdEndMs: number | undefined;
  readonly #idleWaiters: (() => void)[] = [];

  constructor(options: ApplierOptions, parts: ApplierDependencies) {
    this.#pauseMs = options.applyPauseMs;
    this.#parts = parts;
    this.index = parts.store.consistentIndex;
    parts.stateMachine.isAwaited = (idPrefix, idCounter) =>
      parts.proposals.has(idPrefix, idCounter);
  }

  get isIdle(): boolean {
    return this.#batches.length === 0;
  }

  /** Of the entry that has paused with more than its end left; else 0. */
  get unfinishedIndex(): number {
    return this.#steps && !this.#parts.store.isAnnounced ? this.index + 1 : 0;
  }

  /** Calls `onDone` when they are applied: mostly before it returns. */
  add(entries: readonly Entry[], onDone: () => void): void {
    if (this.#batches.push({ entries, onDone }) === 1) this.#runSlice(maxSliceMs);
  }

  /** Never resolves for a member that stops first. */
  async whenIdle(): Promise<void> {
    while (!this.isIdle) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
  }

  #runSlice(ms: number): void {
    const { clock, metrics } = this.#parts;
    const nowMs = clock.now();
    this.#sliceEndMs = this.takesTurns ? nowMs + ms : Number.POSITIVE_INFINITY;
    const { entries, onDone } = this.#batches[0] as Batch;
    if (this.#steps) {
      // The slice ends with this entry: a flush must find a gap between long ones.
      this.#parts.store.openTxn?.resume();
      this.#runSteps(this.#steps);
    } else {
      metrics.applyTimes.begin(nowMs);
      if (!this.#parts.store.isBacklogged) this.#applySome(entries);
    }
    if (!this.#steps) {
      metrics.applyTimes.end(clock.now());
      this.#parts.onApplied();
    }
    if (this.#at === entries.length) {
      this.#at = 0;
      onDone();
      this.#batches.shift();
    }
    if (!this.isIdle) this.#askForTurn();
    else while (this.#idleWaiters.length > 0) this.#idleWaiters.pop()?.();
  }

  #applySome(entries: readonly Entry[]): void {
    const { stateMachine, raw, store, delivery } = this.#parts;
    const { term } = raw;
    while (this.#at < entries.length) {
      const entry = entries[this.#at] as Entry;
      assert(entry.index === this.index + 1, "an entry is out of order");
      if (this.takesTurns && !delivery.admitsEntry(entry.index, entry.data.length)) return;
      const applying = stateMachine.apply(entry, term);
      if (isUnfinished(applying)) this.#runSteps(applying);
      else this.#conclude(applying);
      if (this.#steps) return;
      const looks = applying !== undefined || this.#at % entriesPerLook === 0;
      if (looks && (this.#isTimeUp() || store.isBacklogged)) return;
    }
  }

  #runSteps(steps: Steps<Outcome>): void {
    const pausesAlways = this.takesTurns && this.#pauseMs !== undefined;
    while (!this.#isHeld()) {
      const step = steps.next();
      if (step.done) return this.#conclude(step.value);
      if (pausesAlways || this.#isTimeUp()) break;
    }
    const txn = this.#parts.store.openTxn;
    assert(txn !== undefined, "an entry pauses outside of a transaction");
    txn.pause();
    if (!this.#steps) this.#firstPauseMs = this.#parts.clock.now();
    this.#steps = steps;
  }

  /** Once one member shows an entry, the readers of all others must wait for it; and who has readers is the slowest. */
  #isHeld(): boolean {
    const { store, clock } = this.#parts;
    if (!this.#steps || !store.isAnnounced) return false;
    const nowMs = clock.now();
    const tookMs = nowMs - this.#firstPauseMs;
    if (tookMs < (this.#pauseMs ?? heldFromMs)) return false;
    this.#holdEndMs ??= nowMs + Math.min(2 * tookMs, maxHoldMs);
    return nowMs < this.#holdEndMs && this.#parts.isReadBefore(this.index + 1);
  }

  #conclude(refusal: Outcome): void {
    const { stateMachine, proposals, metrics } = this.#parts;
    const { idPrefix, idCounter, writer } = stateMachine;
    this.#steps = undefined;
    this.#holdEndMs = undefined;
    this.#at++;
    this.index++;
    metrics.applyTimes.count(refusal === undefined);
    const proposer = proposals.take(idPrefix, idCounter);
    if (refusal) proposer?.fail(refusal.code, refusal.message);
    else proposer?.reply(writer.buffer, writer.start, writer.end);
  }

  #isTimeUp(): boolean {
    return this.#parts.clock.now() >= this.#sliceEndMs;
  }

  /** Not by `TimeSlicer.rest`: a usual batch must cost no promise, and a paused entry must be hidden before anybody else runs. */
  #askForTurn(): void {
    const { clock, guard, store } = this.#parts;
    const pausedMs = clock.now();
    const slice = () => {
      const ms = this.#steps ? sliceMsAfter(clock.now() - pausedMs, minSliceMs) : maxSliceMs;
      this.#runSlice(Math.min(maxSliceMs, ms));
    };
    let pauseMs = this.#pauseMs ?? (this.#isHeld() ? holdLookMs : undefined);
    if (!this.#steps && store.isBacklogged) pauseMs = backlogLookMs;
    if (pauseMs === undefined) setImmediate(guard, slice);
    else clock.setTimer(pauseMs, () => guard(slice));
  }
}
