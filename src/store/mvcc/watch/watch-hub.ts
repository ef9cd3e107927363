// The watch hub: takes every committed batch of events and hands each watcher those of its range, in order,
// complete and once, from its start revision on. Pure and synchronous; whoever owns it calls `flush` after a
// round of `publish` calls and `catchUp` while there is something to catch up (`onWork` tells).
// No watcher has a queue: one whose sink is full falls behind and reads again from history, so that
// publishing costs the same however slow the consumers are. So does a watcher whose events of one revision would take
// too much memory: history gives them in parts.

import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import { latin1 } from "../../../base/bytes.ts";
import { CatchUp, type CatchUpLimits } from "./catch-up.ts";
import { Gathering } from "./event-collector.ts";
import { type EventRun, RunPool } from "./event-run.ts";
import { FutureWatchers } from "./future-watchers.ts";
import { HeldHistory } from "./held-history.ts";
import { openEnd } from "./interval-tree.ts";
import type { HoldableHistory, WatchableBatch, WatchableEvent } from "./watch-event.ts";
import { WatchIndex } from "./watch-index.ts";
import {
  Watcher,
  type WatchGroup,
  type WatchRange,
  type WatchSink,
  type WatchSpec,
} from "./watcher.ts";

/** All runs together; beyond it everything is delivered at once. */
const maxPendingBytes = 4 * 1024 * 1024;
/** A few milliseconds of delivering. */
export const responsesPerFlush = 2048;

/** Sizes of the hub's steps; what they are changes nothing but speed. */
export interface WatchHubLimits extends CatchUpLimits {
  /** Events of one range beyond this size are delivered before the next revision is added. */
  readonly runBytesMax: number;
}

const defaultLimits: WatchHubLimits = {
  runBytesMax: 64 * 1024,
  chunkBytes: 64 * 1024,
  cohortWatchersMax: 512,
  responseBytesMax: 4 * 1024 * 1024,
  heldBytesMax: 32 * 1024 * 1024,
  partBytes: 256 * 1024,
};

export class WatchHub {
  /** Called when `flush` or `catchUp` has something to do, once until it has been done. */
  onWork: (() => void) | undefined;
  /** Responses handed to sinks by `flush` since the start: what consumers pay for. */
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
  /** Set while members of a group are being called: those that leave it are taken out afterwards. */
  #delivering: WatchGroup | undefined;
  #sweepNeeded = false;
  /** For the next revision. Groups that came `late` for it get it from history. */
  #prepared: { readonly gathering: Gathering; readonly late: Set<WatchGroup> } | undefined;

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

  /** Events handed to sinks since the start. */
  get deliveredEvents(): number {
    return this.#liveEvents + this.#catchUp.deliveredEvents;
  }

  /** Bytes of events that sinks have taken from `catchUp` since the start. */
  get caughtUpBytes(): number {
    return this.#catchUp.deliveredBytes;
  }

  /** The revision of the last published batch. */
  get revision(): number {
    return this.#revision;
  }

  /** The revision of the store. */
  get currentRevision(): number {
    return this.history.currentRevision;
  }

  get watcherCount(): number {
    return this.#watchers;
  }

  /** Watchers that are behind, whether they are being caught up or their sink is full. */
  get slowWatcherCount(): number {
    return this.#catchUp.queue.size + this.#blocked;
  }

  /** True when `flush` has something to deliver. */
  get needsFlush(): boolean {
    return this.#dirty.length > 0;
  }

  /** True when `catchUp` has something to do. */
  get needsCatchUp(): boolean {
    return this.#catchUp.queue.size > 0;
  }

  /** True when [key, rangeEnd) holds nothing and can not be watched. */
  isEmptyRange(key: Uint8Array, rangeEnd: Uint8Array | undefined): boolean {
    if (rangeEnd === undefined || rangeEnd.length === 0) return false;
    return Buffer.compare(key, rangeEnd) >= 0;
  }

  /** Begins a watch; the range must not be empty (`isEmptyRange`). Never calls `sink` before it returns. */
  watch(spec: WatchSpec, sink: WatchSink): Watcher {
    assert(!this.isEmptyRange(spec.key, spec.rangeEnd), "a watch on an empty range");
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
    if (start === 0 || start === this.#revision + 1) this.#join(watcher);
    else if (start > this.#revision) this.#postpone(watcher);
    else this.#makeReady(watcher);
    return watcher;
  }

  /** Does the work of the next `publish`, which must be of this batch, ahead and in steps. Nobody sees anything yet. */
  *prepare({ events }: WatchableBatch, stepKeys: number): Steps {
    // A few small deletes may have previous values of a megabyte each.
    const isLong = events.length > stepKeys || this.#index.groupsWithPrevKv > 0;
    if (this.#watchers === 0 || !isLong) return;
    const late = new Set<WatchGroup>();
    const gathering = new Gathering(
      this.#limits,
      this.#index,
      this.#runs,
      (group) => !late.has(group),
    );
    this.#prepared = { gathering, late };
    yield* gathering.add(events);
  }

  /** Takes the events of the next revision. Delivers nothing by itself until `flush`, save when much has piled up. */
  publish(batch: WatchableBatch): void {
    assert(batch.revision > this.#revision || this.#watchers === 0, "revisions must rise");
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
      for (const group of prepared.late) this.#leaveBehind(group, batch.revision);
      for (const group of prepared.gathering.large.keys()) this.#leaveBehind(group, batch.revision);
      for (const [group, run] of prepared.gathering.runs) this.#beginRun(group, run);
    } else for (const event of batch.events) this.#publishEvent(event, batch.revision);
    if (!prepared && this.#pendingBytes > maxPendingBytes) this.flush(responsesPerFlush);
    if (this.#dirty.length > 0) this.#signalWork();
  }

  /**
   * The history has gone on by itself, to its current revision, without a `publish` of what came between: whoever
   * was level is behind now and gets it from history, like all others who are behind.
   */
  adopt(): void {
    this.#catchUp.restart();
    this.publishFromHistory();
    // The new database has been compacted without regard to holds.
    this.history.release();
  }

  /** As `publish`, for revisions whose events are not at hand: every watcher reads them from history. */
  publishFromHistory(): void {
    this.flush();
    const previous = this.#revision;
    const revision = this.history.currentRevision;
    assert(revision >= previous || this.#watchers === 0, "revisions must rise");
    this.#revision = revision;
    if (revision === previous) return;
    for (const group of this.#index.groups) this.#leaveBehind(group, previous + 1);
    for (const watcher of this.#future.take(previous, revision)) this.#defer(watcher);
  }

  /** Delivers what was published to all watchers that are synced; to no further group after `maxResponses`. */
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
   * One bounded step for watchers that are behind: reads a piece of history from where one of them stands and
   * serves all that stand within it. Returns true while there is more to do.
   */
  catchUp(): boolean {
    return this.#catchUp.step();
  }

  /** The revision up to which all of `watchers` have seen everything, or undefined when one is behind or not begun. */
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
    const isFull = run !== undefined && run.sizeBytes > this.#limits.runBytesMax;
    if (isFull && run?.lastRevision !== revision) {
      this.#flushGroup(group);
      if (group.synced.length === 0) return;
      run = undefined;
    }
    const { responseBytesMax, heldBytesMax } = this.#limits;
    if ((run?.sizeBytes ?? 0) > responseBytesMax || this.#pendingBytes > heldBytesMax) {
      this.#leaveToHistory(group, revision);
      return;
    }
    run ??= this.#beginRun(group, this.#runs.take());
    const before = run.sizeBytes;
    run.append(event, revision, group.prevKv ? event.prevKv : undefined);
    this.#pendingBytes += run.sizeBytes - before;
  }

  /** The group's events of `revision`, which is being published, find no room. Earlier ones are delivered now. */
  #leaveToHistory(group: WatchGroup, revision: number): void {
    const { run } = group;
    if (run) {
      this.#pendingBytes -= run.sizeBytes;
      run.truncate(revision);
      this.#pendingBytes += run.sizeBytes;
      if (run.count === 0) group.run = undefined;
    }
    this.#flushGroup(group);
    this.#leaveBehind(group, revision);
  }

  #beginRun(group: WatchGroup, run: EventRun): EventRun {
    group.run = run;
    this.#dirty.push(group);
    this.#pendingBytes += run.sizeBytes;
    return run;
  }

  /** Those that were level get everything from `revision` on from history. */
  #leaveBehind({ synced }: WatchGroup, revision: number): void {
    for (const watcher of synced.splice(0)) {
      watcher.slot = -1;
      watcher.nextRevision = revision;
      this.#defer(watcher);
    }
  }

  #defer(watcher: Watcher): void {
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
      if (watcher.state !== "synced") continue; // cancelled by a sink in this round
      if (watcher.sink.deliver(run, 0, count, true)) {
        this.liveResponses++;
        this.#liveEvents += count;
      } else if (watcher.state === "synced") {
        this.#block(watcher, run.revisions[0] as number);
        // Its stream may be busy with another watcher's large revision, which is no fault of the client.
        if (this.history.isHeld) this.history.holdFor(watcher);
        this.#sweepNeeded = true;
      }
    }
    this.#delivering = undefined;
    if (this.#sweepNeeded) this.#sweep(group);
    this.#runs.give(run);
  }

  /** Takes out of `group.synced` all that are no longer synced. */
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

  /** Puts a watcher that has seen everything published among the synced of its group. */
  #join(watcher: Watcher): void {
    const group = watcher.group;
    this.#flushGroup(group); // what is pending is not for the newcomer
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

  #postpone(watcher: Watcher): void {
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
