// One group's events of a revision that is too large to hold in memory. They are read from history a part at a time:
// first to measure them, if a sink must announce their size, and again as each watcher's sink takes them.
// Both passes give the same events, because history changes only by compaction, and `read` reports their loss.
// A compaction at exactly this revision removes only the previous values. A sink that has announced a size must
// therefore check it.

import { EventRun } from "./event-run.ts";
import type { EventHistory, WatchableEvent } from "./watch-event.ts";

/**
 * Approximate cost that `eventsSince` charges for the delete of a short key. It is used to shorten
 * the read when few events remain.
 */
const bytesPerEvent = 64;

export interface RevisionPart {
  readonly source: LargeRevision;
  readonly sub: number;
  /** The part's events, possibly none. The run is never reused, so a sink may keep its buffer. */
  readonly run: EventRun;
  /** Sub-revision at which the next part begins, or undefined for the last part. */
  readonly nextSub: number | undefined;
}

/** The part of WatchGroup that selects events. */
interface EventFilter {
  readonly prevKv: boolean;
  covers(key: string): boolean;
  wants(event: WatchableEvent): boolean;
}

export interface PartLimits {
  /** Amount of history read at a time, in bytes. */
  readonly chunkBytes: number;
  /** A part ends with the event that takes it beyond this size. */
  readonly partBytes: number;
}

export class LargeRevision {
  readonly revision: number;
  /** Sub-revisions of the group's first and last event. */
  readonly firstSub: number;
  lastSub: number;
  /**
   * Encoded size of the events before `unmeasuredSub`, or of all events once `unmeasuredSub` is
   * undefined.
   */
  measuredBytes = 0;
  unmeasuredSub: number | undefined;
  readonly #group: EventFilter;

  constructor(group: EventFilter, revision: number, firstSub: number) {
    this.#group = group;
    this.revision = revision;
    this.firstSub = this.lastSub = this.unmeasuredSub = firstSub;
  }

  /** Reads the part that begins at `sub`. Returns undefined if compaction has removed its events. */
  read(history: EventHistory, sub: number, limits: PartLimits): RevisionPart | undefined {
    const group = this.#group;
    const limitBytes = Math.min(limits.chunkBytes, (this.lastSub - sub + 1) * bytesPerEvent);
    const chunk = history.eventsSince(this.revision, limitBytes, sub);
    if ("error" in chunk) return undefined;
    const run = new EventRun();
    const part = (nextSub: number | undefined) => ({ source: this, sub, run, nextSub });
    for (const event of chunk.events) {
      if (event.main !== this.revision) return undefined;
      if (run.sizeBytes > limits.partBytes) return part(event.sub);
      if (!group.covers(event.keyText) || !group.wants(event)) continue;
      run.append(event, event.main, group.prevKv ? event.prevKv : undefined);
      if (event.sub === this.lastSub) return part(undefined);
    }
    return chunk.nextSub && chunk.nextRevision === this.revision ? part(chunk.nextSub) : undefined;
  }
}
