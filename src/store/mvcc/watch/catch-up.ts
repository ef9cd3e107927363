// Serves watchers that are behind from history, in turn and in steps of bounded time and memory.
//
// Watchers at nearby revisions form a cohort and share one read of history. When a single revision holds more for a
// group than a response may keep in memory, each watcher of that group gets it in parts, one part per turn, so a huge
// revision delays the other watchers by one pass over its keys and no more.

import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import { type CollectorLimits, EventCollector } from "./event-collector.ts";
import type { EventRun, RunPool } from "./event-run.ts";
import type { HeldHistory } from "./held-history.ts";
import type { LargeRevision, PartLimits, RevisionPart } from "./large-revision.ts";
import type { WatchIndex } from "./watch-index.ts";
import type { Watcher } from "./watcher.ts";

/**
 * A step stops delivering after this many bytes. The rest of its cohort is served in later steps.
 */
const maxStepBytes = 4 * 1024 * 1024;
/** The fixed cost of serving one watcher, expressed in bytes. */
const watcherBytes = 2048;
/** Runs whose events are this large on average are shared between cohorts. */
const minSharedEventBytes = 128 * 1024;
const maxSharedRuns = 16;

export interface CatchUpLimits extends CollectorLimits, PartLimits {
  /**
   * Maximum number of watchers that share one read of history. It does not apply if the read ends
   * inside a long revision.
   */
  readonly maxCohortWatchers: number;
}

/**
 * The hub, as CatchUp sees it. A watcher that is passed to its methods has already been removed
 * from the queue.
 */
export interface CatchUpHost {
  readonly history: HeldHistory;
  readonly index: WatchIndex;
  readonly runs: RunPool;
  /** Called when the watcher has received everything before its `nextRevision`. */
  onAdvanced(watcher: Watcher): void;
  onBlocked(watcher: Watcher): void;
}

export class CatchUp {
  /** Watchers in the state "ready", in the order in which they are served. */
  readonly queue = new Set<Watcher>();
  deliveredEvents = 0;
  deliveredBytes = 0;
  readonly #limits: CatchUpLimits;
  readonly #host: CatchUpHost;
  #cohort: { readonly first: Watcher; readonly from: number; readonly steps: Steps } | undefined;
  /**
   * The part read last. It is cached because watchers in the same large revision request the same
   * part one after another.
   */
  #lastPart: RevisionPart | undefined;
  readonly #sentBuffers: WeakRef<Buffer>[] = [];

  constructor(limits: CatchUpLimits, host: CatchUpHost) {
    this.#limits = limits;
    this.#host = host;
  }

  /** Drops the events that were read but not yet delivered. A later step reads them again. */
  restart(): void {
    this.#cohort = undefined;
  }

  /** Does one bounded step. Returns true while there is more to do. */
  step(): boolean {
    if (this.#cohort && this.#cohort.from < this.#host.history.compactRevision) this.restart();
    const first = this.queue.values().next().value;
    if (!first) this.restart();
    else if (!this.#cohort && first.large) this.#servePart(first, first.large);
    else {
      this.#cohort ??= { first, from: first.nextRevision, steps: this.#serveCohort(first) };
      if (this.#cohort.steps.next().done) this.#cohort = undefined;
    }
    if (this.queue.size === 0) this.#lastPart = undefined;
    return this.queue.size > 0;
  }

  /** Ends the watcher whose read has made `step` throw. */
  fail(error: EtcdError): void {
    const watcher = this.#cohort?.first ?? this.queue.values().next().value;
    this.restart();
    if (watcher?.state !== "ready") return;
    if (watcher.sink.compacted(0, error)) watcher.cancel();
    else this.#block(watcher);
  }

  *#serveCohort(first: Watcher): Steps {
    const { history, index, runs } = this.#host;
    const { chunkBytes, maxCohortWatchers } = this.#limits;
    const from = first.nextRevision;
    if (history.prefetcher && from >= history.compactRevision)
      yield* history.prefetcher.waitForHistory(from, 0, chunkBytes);
    const chunk = history.eventsSince(from, chunkBytes, 0);
    if ("error" in chunk) {
      for (const watcher of this.#select(from, history.compactRevision, maxCohortWatchers)) {
        this.#endCompacted(watcher, 0);
      }
      return;
    }
    // The rest of the last revision may be millions of events, which must not be read again for every few watchers.
    const cohort = chunk.nextSub
      ? this.#select(from, chunk.nextRevision + 1, Number.POSITIVE_INFINITY)
      : this.#select(from, Math.max(chunk.nextRevision, from + 1), maxCohortWatchers);
    const groups = new Set(cohort.map(({ group }) => group));
    const collector = new EventCollector(this.#limits, index, runs, (group) => groups.has(group));
    const next = yield* collector.addHistory(history, chunk, chunkBytes);
    assert(next > from, "a catch-up read must advance the revision");
    for (const run of collector.runs.values()) this.#share(run);
    let bytes = 0;
    for (const watcher of cohort) {
      if (watcher.state !== "ready" || watcher.nextRevision >= next) continue;
      bytes += this.#serve(watcher, collector, next) + watcherBytes;
      if (bytes < maxStepBytes) continue;
      bytes = 0;
      yield;
    }
    for (const run of collector.runs.values()) runs.release(run);
  }

  /**
   * Gives a run of large events the buffer of an equal run that was sent before. Slow watchers become
   * ready one by one, so each would otherwise hold its own copy until its client has read it.
   */
  #share(run: EventRun): void {
    if (run.sizeBytes <= run.count * minSharedEventBytes) return;
    const bytes = run.buffer.fill(0, run.sizeBytes);
    const sent = this.#sentBuffers.find((one) => one.deref()?.equals(bytes))?.deref();
    run.buffer = sent ?? bytes;
    if (!sent && this.#sentBuffers.push(new WeakRef(bytes)) > maxSharedRuns)
      this.#sentBuffers.shift();
  }

  /**
   * Returns the queued watchers whose next revision is in [from, to), except those that are inside
   * a large revision.
   */
  #select(from: number, to: number, maxWatchers: number): Watcher[] {
    const cohort: Watcher[] = [];
    for (const watcher of this.queue) {
      if (watcher.nextRevision < from || watcher.nextRevision >= to || watcher.large) continue;
      if (cohort.push(watcher) === maxWatchers) break;
    }
    return cohort;
  }

  /** Delivers one watcher's events for the revisions before `next`. Returns the bytes delivered. */
  #serve(watcher: Watcher, collector: EventCollector, next: number): number {
    const run = collector.runs.get(watcher.group);
    const from = run?.indexOf(watcher.nextRevision) ?? 0;
    let bytes = 0;
    if (run !== undefined && from < run.count) {
      if (!watcher.sink.deliver(run, from, run.count, false)) {
        this.#block(watcher);
        return 0;
      }
      bytes = this.#count(run, from);
    }
    const large = collector.large.get(watcher.group);
    watcher.large = large;
    watcher.nextSub = large?.firstSub ?? 0;
    this.#advance(watcher, large?.revision ?? next);
    return bytes;
  }

  /** Measures or delivers one part of a large revision. */
  #servePart(watcher: Watcher, large: LargeRevision): void {
    const { sink } = watcher;
    const { revision, unmeasuredSub, measuredBytes } = large;
    const isMeasuring = unmeasuredSub !== undefined && measuredBytes < sink.maxMeasuredBytes;
    const part = this.#readPart(large, isMeasuring ? unmeasuredSub : watcher.nextSub);
    if (part === undefined) {
      this.#endCompacted(watcher, revision + 1);
      return;
    }
    const { run, nextSub } = part;
    if (isMeasuring) {
      large.measuredBytes += run.sizeBytes;
      large.unmeasuredSub = nextSub;
      this.#advance(watcher, revision);
      return;
    }
    if (run.count > 0) {
      const totalBytes = unmeasuredSub === undefined ? measuredBytes : Number.POSITIVE_INFINITY;
      if (!sink.deliverPart(run, totalBytes, nextSub === undefined)) return this.#block(watcher);
      this.#count(run, 0);
    }
    if (nextSub === undefined) watcher.large = undefined;
    else watcher.nextSub = nextSub;
    this.#advance(watcher, watcher.large ? revision : revision + 1);
  }

  #readPart(large: LargeRevision, sub: number): RevisionPart | undefined {
    if (this.#lastPart?.source !== large || this.#lastPart.sub !== sub) {
      this.#lastPart = large.read(this.#host.history, sub, this.#limits);
    }
    return this.#lastPart;
  }

  #count(run: EventRun, from: number): number {
    const bytes = run.sizeBytes - run.startOf(from);
    this.deliveredEvents += run.count - from;
    this.deliveredBytes += bytes;
    return bytes;
  }

  #advance(watcher: Watcher, nextRevision: number): void {
    // A sink may have cancelled its watcher, which takes it out of the queue.
    if (!this.queue.delete(watcher)) return;
    watcher.nextRevision = nextRevision;
    this.#host.onAdvanced(watcher);
  }

  #block(watcher: Watcher): void {
    if (this.queue.delete(watcher)) this.#host.onBlocked(watcher);
  }

  /**
   * Cancels a watcher because history that it needs has been compacted. The revision reported to it
   * is at least `minStartRevision`, the earliest at which a new watch can succeed.
   */
  #endCompacted(watcher: Watcher, minStartRevision: number): void {
    if (watcher.state !== "ready") return;
    const compactRevision = Math.max(minStartRevision, this.#host.history.announcedCompactRevision);
    if (watcher.sink.compacted(compactRevision)) watcher.cancel();
    else this.#block(watcher);
  }
}
