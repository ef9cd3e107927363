// Sorts events into a run for each group of watchers that wants them, in steps: those of one large revision before it is
// published, or a piece of history for watchers that are behind.

import type { Steps } from "../base/steps.ts";
import type { EventChunk, EventHistory, WatchableEvent } from "./watch-event.ts";
import type { WatchIndex } from "./watch-index.ts";
import type { EventRun } from "./watch-run.ts";
import type { WatchGroup, WatchRange } from "./watcher.ts";

/** Beyond this, of one run or of all, no further revision is begun: previous values may be far larger than the events. */
const runBytesMax = 256 * 1024;
const allBytesMax = 4 * 1024 * 1024;
/** The work of one step, in bytes; looking at an event, or at a group for it, counts as so many. */
const stepBytes = 512 * 1024;
const lookBytes = 256;

export class Gathering {
  readonly runs = new Map<WatchGroup, EventRun>();
  /** Groups that want a previous value which is compacted, and the revision of that event. */
  readonly lackingPrevious = new Map<WatchGroup, number>();
  readonly #index: WatchIndex;
  readonly #isFor: (group: WatchGroup) => boolean;
  readonly #takeRun: () => EventRun;
  readonly #hits: WatchRange[] = [];
  #revision = 0;
  #bytes = 0;
  #isFull = false;
  #work = 0;

  constructor(index: WatchIndex, isFor: (group: WatchGroup) => boolean, takeRun: () => EventRun) {
    this.#index = index;
    this.#isFor = isFor;
    this.#takeRun = takeRun;
  }

  /** Returns the first revision that found no room, if there is one. */
  *add(events: readonly WatchableEvent[]): Steps<number | undefined> {
    for (const event of events) {
      if (this.#isFull && event.main !== this.#revision) return event.main;
      this.#revision = event.main;
      this.#addOne(event);
      if (this.#work < stepBytes) continue;
      this.#work = 0;
      yield;
    }
    return undefined;
  }

  /** Adds `first` and the rest of its last revision, which must not be compacted meanwhile. Returns the next revision. */
  *addHistory(history: EventHistory, first: EventChunk, chunkBytes: number): Steps<number> {
    for (let chunk = first; ; ) {
      const cut = yield* this.add(chunk.events);
      if (cut !== undefined || !chunk.nextSub) return cut ?? chunk.nextRevision;
      yield;
      chunk = history.eventsSince(chunk.nextRevision, chunkBytes, chunk.nextSub) as EventChunk;
    }
  }

  #addOne(event: WatchableEvent): void {
    this.#work += lookBytes;
    this.#index.find(event.keyText, this.#hits);
    for (let range = this.#hits.pop(); range; range = this.#hits.pop()) {
      for (const group of range.groups) {
        this.#work += lookBytes;
        if (group.wants(event) && this.#isFor(group)) this.#append(group, event);
      }
    }
  }

  #append(group: WatchGroup, event: WatchableEvent): void {
    let run = this.runs.get(group);
    if (!run) {
      this.#work += 4 * lookBytes;
      run = this.#takeRun();
      this.runs.set(group, run);
    }
    const before = run.sizeBytes;
    const prevKv = group.prevKv ? event.prevKv : undefined;
    if (group.prevKv && event.replaces && !prevKv) this.lackingPrevious.set(group, event.main);
    run.append(event, event.main, prevKv);
    this.#work += run.sizeBytes - before;
    this.#bytes += run.sizeBytes - before;
    this.#isFull ||= run.sizeBytes > runBytesMax || this.#bytes > allBytesMax;
  }
}
