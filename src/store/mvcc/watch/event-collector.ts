// Collects events, in steps, into one encoded run for each watch group that wants them. The events
// are either a large revision that is about to be published, or a chunk of history for watchers
// that are behind.
//
// Memory is bounded however large a revision is. If a group's events of one revision do not fit,
// its run gets none of them, and the group is listed in `large` instead.

import type { Steps } from "../../../base/async/steps.ts";
import { type Prefetcher, prefetchedValues } from "../state/prefetcher.ts";
import type { EventRun, RunPool } from "./event-run.ts";
import { LargeRevision } from "./large-revision.ts";
import {
  type EventChunk,
  type EventHistory,
  previousOf,
  type WatchableEvent,
} from "./watch-event.ts";
import type { WatchIndex } from "./watch-index.ts";
import type { WatchGroup, WatchRange } from "./watcher.ts";

/**
 * Once one run exceeds `maxRunBytes` or all runs exceed `maxAllBytes`, no further revision is
 * started. Limiting the input is not enough, because previous values can be far larger than the
 * events.
 */
const maxRunBytes = 256 * 1024;
const maxAllBytes = 4 * 1024 * 1024;
/**
 * The work budget of one step, in bytes. Matching an event against the index or against one group
 * counts as `matchCostBytes`.
 */
const stepBytes = 512 * 1024;
const matchCostBytes = 256;

export interface CollectorLimits {
  /** A run larger than this accepts no more events, even from the same revision. */
  readonly maxResponseBytes: number;
  /** The same limit for all runs combined. */
  readonly maxHeldBytes: number;
}

export class EventCollector {
  readonly runs = new Map<WatchGroup, EventRun>();
  /** Groups that must get the last revision in parts. Their runs hold earlier revisions only. */
  readonly large = new Map<WatchGroup, LargeRevision>();
  readonly #limits: CollectorLimits;
  readonly #index: WatchIndex;
  readonly #includesGroup: (group: WatchGroup) => boolean;
  readonly #pool: RunPool;
  readonly #hits: WatchRange[] = [];
  #revision = 0;
  #bytes = 0;
  #isFull = false;
  #work = 0;

  constructor(
    limits: CollectorLimits,
    index: WatchIndex,
    pool: RunPool,
    includesGroup: (group: WatchGroup) => boolean,
  ) {
    this.#limits = limits;
    this.#index = index;
    this.#pool = pool;
    this.#includesGroup = includesGroup;
  }

  /**
   * Adds events until the runs are full. Returns the first revision that was not added, or
   * undefined if all were.
   */
  *add(events: readonly WatchableEvent[], prefetcher?: Prefetcher): Steps<number | undefined> {
    let prefetchedTo = 0;
    for (let at = 0; at < events.length; at++) {
      const event = events[at] as WatchableEvent;
      if (this.#isFull && event.main !== this.#revision) return event.main;
      if (at >= prefetchedTo && this.#index.groupsWithPrevKv > 0 && prefetcher?.isCold) {
        prefetchedTo = at + prefetchedValues;
        const next = events.slice(at, prefetchedTo).filter((one) => this.#needsPrevious(one));
        yield* prefetcher.wait(prefetcher.loadEach(next, (one) => one.prevKv));
      }
      this.#revision = event.main;
      this.#addOne(event);
      if (this.#work < stepBytes) continue;
      this.#work = 0;
      yield;
    }
    return undefined;
  }

  /**
   * Adds `first` and the rest of its last revision, which must not be compacted meanwhile. Returns
   * the first revision that was not added.
   */
  *addHistory(history: EventHistory, first: EventChunk, chunkBytes: number): Steps<number> {
    for (let chunk = first; ; ) {
      const cut = yield* this.add(chunk.events, history.prefetcher);
      if (cut !== undefined || !chunk.nextSub) return cut ?? chunk.nextRevision;
      yield;
      chunk = history.eventsSince(chunk.nextRevision, chunkBytes, chunk.nextSub) as EventChunk;
    }
  }

  #needsPrevious(event: WatchableEvent): boolean {
    const ranges: WatchRange[] = [];
    this.#index.find(event.keyText, ranges);
    return ranges.some(({ groups }) =>
      groups.some((group) => group.prevKv && group.wants(event) && this.#includesGroup(group)),
    );
  }

  #addOne(event: WatchableEvent): void {
    this.#work += matchCostBytes;
    this.#index.find(event.keyText, this.#hits);
    for (let range = this.#hits.pop(); range; range = this.#hits.pop()) {
      for (const group of range.groups) {
        this.#work += matchCostBytes;
        if (group.wants(event) && this.#includesGroup(group)) this.#append(group, event);
      }
    }
  }

  #append(group: WatchGroup, event: WatchableEvent): void {
    const large = this.large.size > 0 ? this.large.get(group) : undefined;
    if (large) {
      large.lastSub = event.sub;
      return;
    }
    let run = this.runs.get(group);
    const { maxResponseBytes, maxHeldBytes } = this.#limits;
    const isLarge = (run?.sizeBytes ?? 0) > maxResponseBytes || this.#bytes > maxHeldBytes;
    const prevKv = group.prevKv && !isLarge ? previousOf(event) : undefined;
    if (isLarge || prevKv === "damaged") {
      this.#markAsLarge(group, run, event);
      return;
    }
    if (!run) {
      this.#work += 4 * matchCostBytes;
      run = this.#pool.take();
      this.runs.set(group, run);
    }
    const before = run.sizeBytes;
    run.append(event, event.main, prevKv);
    this.#work += run.sizeBytes - before;
    this.#bytes += run.sizeBytes - before;
    this.#isFull ||= run.sizeBytes > maxRunBytes || this.#bytes > maxAllBytes;
  }

  #markAsLarge(group: WatchGroup, run: EventRun | undefined, { main, sub }: WatchableEvent): void {
    const large = new LargeRevision(
      group,
      main,
      run?.lastRevision === main ? run.firstSubOfLast : sub,
    );
    large.lastSub = sub;
    this.large.set(group, large);
    this.#isFull = true;
    run?.truncate(main);
    if (run?.count === 0) this.runs.delete(group);
  }
}
