// The watch hub receives every committed batch of events and delivers to each watcher the events in
// its range. From its start revision onward, a watcher gets every event exactly once and in order.
//
// The hub is synchronous and does no I/O. Its owner calls `flush` after a round of `publish` calls,
// and `catchUp` while watchers are behind. `onWork` signals when either is needed.
//
// Watchers have no queues. A watcher whose sink is full falls behind and later rereads from
// history, so the cost of publishing does not depend on slow consumers. A watcher also falls behind
// if its events of one revision would take too much memory, and then receives them from history in
// parts.

import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import { latin1 } from "../../../base/bytes.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import { CatchUp, type CatchUpLimits } from "./catch-up.ts";
import { EventCollector } from "./event-collector.ts";
import { type EventRun, RunPool } from "./event-run.ts";
import { FutureWatchers } from "./future-watchers.ts";
import { HeldHistory } from "./held-history.ts";
import { openEnd } from "./interval-tree.ts";
import {
  type HoldableHistory,
  previousOf,
  type WatchableBatch,
  type WatchableEvent,
} from "./watch-event.ts";
import { WatchIndex } from "./watch-index.ts";
import {
  Watcher,
  type WatchGroup,
  type WatchRange,
  type WatchSink,
  type WatchSpec,
} from "./watcher.ts";

/**
 * When the undelivered runs together exceed this size, `publish` starts delivering without waiting
 * for `flush`.
 */
const maxPendingBytes = 4 * 1024 * 1024;
/** Number of responses in one bounded flush, which takes a few milliseconds. */
export const responsesPerFlush = 2048;

/**
 * The sizes of the hub's steps and buffers. They affect performance, but not the events that a
 * watcher receives.
 */
export interface WatchHubLimits extends CatchUpLimits {
  /** A group's run that exceeds this size is delivered before the next revision is added to it. */
  readonly maxRunBytes: number;
}

const defaultLimits: WatchHubLimits = {
  maxRunBytes: 64 * 1024,
  chunkBytes: 64 * 1024,
  maxCohortWatchers: 512,
  maxResponseBytes: 4 * 1024 * 1024,
  maxHeldBytes: 32 * 1024 * 1024,
  partBytes: 256 * 1024,
};

export class WatchHub {
  /**
   * Called when `flush` or `catchUp` has work to do. It is not called again until after the next
   * `flush`.
   */
  onWork: (() => void) | undefined;
  /**
   * Total number of responses that `flush` has delivered to sinks, a measure of the load on
   * consumers.
   */
  liveResponses = 0;
  readonly history: HeldHistory;

  readonly #limits: WatchHubLimits;
  readonly #index = new WatchIndex();
  readonly #future = new FutureWatchers();
  readonly #catchUp: CatchUp;
  readonly #dirty: WatchGroup[] = [];
  readonly #runs = new RunPool();
  readonly #hits: WatchRange[] = [];
  #revision: number;
  #pendingBytes = 0;
  #liveEvents = 0;
  #watchers = 0;
  #blocked = 0;
  #workSignalled = false;
  /**
   * The group whose sinks are being called. Watchers that leave it meanwhile are removed after the
   * loop.
   */
  #delivering: WatchGroup | undefined;
  #sweepNeeded = false;
  /**
   * The runs that `prepare` built for the next revision. Groups in `late` were created after it
   * started, and get that revision from history.
   */
  #prepared: { readonly collector: EventCollector; readonly late: Set<WatchGroup> } | undefined;

  constructor(history: HoldableHistory, limits: Partial<WatchHubLimits> = {}) {
    this.history = new HeldHistory(history);
    this.#limits = { ...defaultLimits, ...limits };
    this.#revision = history.currentRevision;
    this.#catchUp = new CatchUp(this.#limits, {
      history: this.history,
      index: this.#index,
      runs: this.#runs,
      onAdvanced: (watcher) => this.#onAdvanced(watcher),
      onBlocked: (watcher) => this.#block(watcher, watcher.nextRevision),
    });
  }

  /** Total number of events delivered to sinks. */
  get deliveredEvents(): number {
    return this.#liveEvents + this.#catchUp.deliveredEvents;
  }

  /** Total size of the events that `catchUp` has delivered to sinks. */
  get caughtUpBytes(): number {
    return this.#catchUp.deliveredBytes;
  }

  /** The revision of the last published batch. */
  get revision(): number {
    return this.#revision;
  }

  /** The store's current revision. */
  get currentRevision(): number {
    return this.history.currentRevision;
  }

  get watcherCount(): number {
    return this.#watchers;
  }

  /** Number of watchers that are behind, whether they are catching up or blocked on a full sink. */
  get slowWatcherCount(): number {
    return this.#catchUp.queue.size + this.#blocked;
  }

  /** True when `flush` has something to deliver. */
  get needsFlush(): boolean {
    return this.#dirty.length > 0;
  }

  get watchesPrevious(): boolean {
    return this.#index.groupsWithPrevKv > 0;
  }

  /** True when `catchUp` has something to do. */
  get needsCatchUp(): boolean {
    return this.#catchUp.queue.size > 0;
  }

  /** Returns whether [key, rangeEnd) is empty and therefore cannot be watched. */
  isEmptyRange(key: Uint8Array, rangeEnd: Uint8Array | undefined): boolean {
    if (rangeEnd === undefined || rangeEnd.length === 0) return false;
    return Buffer.compare(key, rangeEnd) >= 0;
  }

  /**
   * Starts a watch. The range must not be empty (see `isEmptyRange`). `sink` is never called before
   * this returns.
   */
  watch(spec: WatchSpec, sink: WatchSink): Watcher {
    assert(!this.isEmptyRange(spec.key, spec.rangeEnd), "cannot watch an empty range");
    this.#revision = Math.max(this.#revision, this.history.currentRevision);
    const group = this.#index.acquire(latin1(spec.key), latin1End(spec.rangeEnd), {
      prevKv: spec.prevKv === true,
      noPut: spec.noPut === true,
      noDelete: spec.noDelete === true,
    });
    if (group.watcherCount === 1) this.#prepared?.late.add(group);
    const start = Math.max(0, spec.startRevision);
    const watcher = new Watcher(this, group, start, sink);
    // A new watcher must not read history that is compacted but still held. Starting at 0 cancels it as compacted.
    if (start < this.history.announcedCompactRevision) watcher.nextRevision = 0;
    this.#watchers++;
    if (start > 0 && this.history.isIncomplete) this.#makeReady(watcher);
    else if (start === 0 || start === this.#revision + 1) this.#join(watcher);
    else if (start > this.#revision) this.#addFuture(watcher);
    else this.#makeReady(watcher);
    return watcher;
  }

  /**
   * Encodes a batch's events in advance, in steps, without delivering anything. The next `publish`
   * must be for the same batch.
   */
  *prepare({ events }: WatchableBatch, stepKeys: number): Steps {
    // Prepare even a short batch if any group wants previous values, because each of those may be a
    // megabyte.
    const isLong = events.length > stepKeys || this.#index.groupsWithPrevKv > 0;
    if (this.#watchers === 0 || !isLong) return;
    const late = new Set<WatchGroup>();
    const collector = new EventCollector(
      this.#limits,
      this.#index,
      this.#runs,
      (group) => !late.has(group),
    );
    this.#prepared = { collector, late };
    yield* collector.add(events, this.history.prefetcher);
  }

  /**
   * Accepts the events of the next revision. They are delivered by `flush`, or earlier if too many
   * bytes are pending.
   */
  publish(batch: WatchableBatch): void {
    assert(batch.revision > this.#revision || this.#watchers === 0, "revisions must increase");
    const previous = this.#revision;
    const prepared = this.#prepared;
    this.#revision = batch.revision;
    this.#prepared = undefined;
    if (this.#watchers === 0) return;
    if (!this.#future.isEmpty) {
      for (const watcher of this.#future.take(previous, this.#revision)) this.#join(watcher);
    }
    if (prepared) {
      this.flush();
      for (const group of prepared.late) this.#unsyncGroup(group, batch.revision);
      for (const group of prepared.collector.large.keys()) this.#unsyncGroup(group, batch.revision);
      for (const [group, run] of prepared.collector.runs) this.#beginRun(group, run);
    } else for (const event of batch.events) this.#publishEvent(event, batch.revision);
    if (!prepared && this.#pendingBytes > maxPendingBytes) this.flush(responsesPerFlush);
    if (this.#dirty.length > 0) this.#signalWork();
  }

  /**
   * Resynchronizes after the store has switched to another database, whose new revisions were never
   * published. Watchers that were synced fall behind and catch up from history.
   */
  adopt(): void {
    this.#catchUp.restart();
    this.publishFromHistory();
    // The new database was compacted without regard to this member's holds.
    this.history.release();
  }

  /**
   * Like `publish`, for revisions whose events are not in memory. Every watcher reads them from
   * history.
   */
  publishFromHistory(): void {
    this.flush();
    const previous = this.#revision;
    const revision = this.history.currentRevision;
    assert(revision >= previous || this.#watchers === 0, "revisions must increase");
    this.#revision = revision;
    if (revision === previous) return;
    for (const group of this.#index.groups) this.#unsyncGroup(group, previous + 1);
    for (const watcher of this.#future.take(previous, revision)) this.#holdAndCatchUp(watcher);
  }

  /**
   * Delivers the published events to the synced watchers, one group at a time. Stops after the
   * group that reaches `maxResponses`, and leaves the other groups for the next call.
   */
  flush(maxResponses = Number.POSITIVE_INFINITY): void {
    this.#workSignalled = false;
    const dirty = this.#dirty;
    let done = 0;
    for (let responses = 0; done < dirty.length && responses < maxResponses; done++) {
      const group = dirty[done] as WatchGroup;
      if (group.run) responses += group.synced.length;
      this.#flushGroup(group);
    }
    if (done === dirty.length) dirty.length = 0;
    else dirty.splice(0, done);
  }

  /**
   * Does one bounded step for watchers that are behind. It reads a chunk of history from one
   * watcher's position, and serves every watcher positioned within that chunk. Returns true while
   * there is more to do.
   */
  catchUp(): boolean {
    return this.#catchUp.step();
  }

  /** Ends the watcher for which the last `catchUp` has thrown `error`. */
  failCatchUp(error: EtcdError): void {
    this.#catchUp.fail(error);
  }

  /**
   * Returns the revision up to which all `watchers` have received everything, or undefined if any
   * is behind or has not started.
   */
  progressRevision(watchers: Iterable<Watcher>): number | undefined {
    this.flush();
    for (const watcher of watchers) {
      if (watcher.state !== "synced" || watcher.startRevision > this.#revision) return undefined;
    }
    return this.#revision;
  }

  cancel(watcher: Watcher): void {
    const state = watcher.state;
    if (state === "ended") return;
    watcher.state = "ended";
    this.#watchers--;
    this.history.forget(watcher);
    if (state === "synced") {
      if (this.#delivering === watcher.group) {
        this.#sweepNeeded = true;
        return;
      }
      this.#leave(watcher);
    } else if (state === "ready") {
      this.#catchUp.queue.delete(watcher);
    } else if (state === "blocked") {
      this.#blocked--;
    } else {
      this.#future.remove(watcher);
    }
    this.#index.release(watcher.group);
  }

  resume(watcher: Watcher): void {
    if (watcher.state !== "blocked") return;
    this.#blocked--;
    this.#makeReady(watcher);
  }

  #publishEvent(event: WatchableEvent, revision: number): void {
    const hits = this.#hits;
    this.#index.find(event.keyText, hits);
    for (let i = 0; i < hits.length; i++) {
      for (const group of (hits[i] as WatchRange).groups) {
        if (group.synced.length > 0 && group.wants(event)) this.#append(group, event, revision);
      }
    }
    hits.length = 0;
  }

  #append(group: WatchGroup, event: WatchableEvent, revision: number): void {
    let run = group.run;
    const isFull = run !== undefined && run.sizeBytes > this.#limits.maxRunBytes;
    if (isFull && run?.lastRevision !== revision) {
      this.#flushGroup(group);
      if (group.synced.length === 0) return;
      run = undefined;
    }
    const { maxResponseBytes, maxHeldBytes } = this.#limits;
    const prevKv = group.prevKv ? previousOf(event) : undefined;
    const isLarge = (run?.sizeBytes ?? 0) > maxResponseBytes || this.#pendingBytes > maxHeldBytes;
    if (isLarge || prevKv === "damaged") {
      this.#overflowToHistory(group, revision);
      return;
    }
    run ??= this.#beginRun(group, this.#runs.take());
    const before = run.sizeBytes;
    run.append(event, revision, prevKv);
    this.#pendingBytes += run.sizeBytes - before;
  }

  /**
   * Handles a group whose events of the revision being published do not fit in memory. Delivers its
   * earlier events now, and leaves that revision to catch-up.
   */
  #overflowToHistory(group: WatchGroup, revision: number): void {
    const { run } = group;
    if (run) {
      this.#pendingBytes -= run.sizeBytes;
      run.truncate(revision);
      this.#pendingBytes += run.sizeBytes;
      if (run.count === 0) group.run = undefined;
    }
    this.#flushGroup(group);
    this.#unsyncGroup(group, revision);
  }

  #beginRun(group: WatchGroup, run: EventRun): EventRun {
    group.run = run;
    this.#dirty.push(group);
    this.#pendingBytes += run.sizeBytes;
    return run;
  }

  /**
   * Makes a group's synced watchers fall behind, so that they read from history starting at
   * `revision`.
   */
  #unsyncGroup({ synced }: WatchGroup, revision: number): void {
    for (const watcher of synced.splice(0)) {
      watcher.slot = -1;
      watcher.nextRevision = revision;
      this.#holdAndCatchUp(watcher);
    }
  }

  #holdAndCatchUp(watcher: Watcher): void {
    this.history.holdFor(watcher);
    this.#makeReady(watcher);
  }

  #flushGroup(group: WatchGroup): void {
    const run = group.run;
    if (run === undefined) return;
    group.run = undefined;
    this.#pendingBytes -= run.sizeBytes;
    const synced = group.synced;
    const count = run.count;
    this.#delivering = group;
    this.#sweepNeeded = false;
    for (let i = 0; i < synced.length; i++) {
      const watcher = synced[i] as Watcher;
      if (watcher.state !== "synced") continue; // a sink cancelled it earlier in this loop
      if (watcher.sink.deliver(run, 0, count, true)) {
        this.liveResponses++;
        this.#liveEvents += count;
      } else if (watcher.state === "synced") {
        this.#block(watcher, run.revisions[0] as number);
        // The watcher's stream may be busy with another watcher's large revision. That is not the
        // client's fault, so the watcher joins the hold.
        if (this.history.isHeld) this.history.holdFor(watcher);
        this.#sweepNeeded = true;
      }
    }
    this.#delivering = undefined;
    if (this.#sweepNeeded) this.#sweep(group);
    this.#runs.release(run);
  }

  /** Removes the watchers that are no longer synced from `group.synced`. */
  #sweep(group: WatchGroup): void {
    const synced = group.synced;
    for (let i = synced.length - 1; i >= 0; i--) {
      const watcher = synced[i] as Watcher;
      if (watcher.state === "synced") continue;
      this.#leave(watcher);
      if (watcher.state === "ended") this.#index.release(group);
    }
  }

  #onAdvanced(watcher: Watcher): void {
    if (watcher.nextRevision > this.#revision) {
      this.history.forget(watcher);
      this.#join(watcher);
      watcher.sink.caughtUp();
    } else {
      this.#catchUp.queue.add(watcher);
    }
  }

  /** Adds a watcher that has received everything published to its group's synced watchers. */
  #join(watcher: Watcher): void {
    const group = watcher.group;
    this.#flushGroup(group); // the pending events predate the joining watcher
    watcher.state = "synced";
    watcher.slot = group.synced.length;
    group.synced.push(watcher);
  }

  #leave(watcher: Watcher): void {
    const synced = watcher.group.synced;
    const last = synced.pop() as Watcher;
    if (last !== watcher) {
      synced[watcher.slot] = last;
      last.slot = watcher.slot;
    }
    watcher.slot = -1;
  }

  #block(watcher: Watcher, nextRevision: number): void {
    watcher.state = "blocked";
    watcher.nextRevision = nextRevision;
    this.#blocked++;
  }

  #makeReady(watcher: Watcher): void {
    watcher.state = "ready";
    this.#catchUp.queue.add(watcher);
    this.#signalWork();
  }

  #addFuture(watcher: Watcher): void {
    watcher.state = "future";
    this.#future.add(watcher);
  }

  #signalWork(): void {
    if (this.#workSignalled) return;
    this.#workSignalled = true;
    this.onWork?.();
  }
}

function latin1End(rangeEnd: Uint8Array | undefined): string | typeof openEnd | undefined {
  if (rangeEnd === undefined) return undefined;
  return rangeEnd.length === 0 ? openEnd : latin1(rangeEnd);
}
