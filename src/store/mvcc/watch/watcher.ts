// A watcher, the sink that receives its events, and the group of watchers with the same range and
// options. Only the hub modifies their state.

import type { EtcdError } from "../../../wire/errors.ts";
import type { EventRun } from "./event-run.ts";
import { type IntervalEnd, openEnd } from "./interval-tree.ts";
import type { LargeRevision } from "./large-revision.ts";
import type { WatchableEvent } from "./watch-event.ts";

/** The parameters of a watch. */
export interface WatchSpec extends Partial<WatchOptions> {
  readonly key: Uint8Array;
  /**
   * Exclusive upper bound. If undefined, only `key` is watched. If empty, there is no upper bound.
   */
  readonly rangeEnd: Uint8Array | undefined;
  /** First revision to deliver. If 0 or less, the watch starts after the current revision. */
  readonly startRevision: number;
}

/**
 * Receives a watcher's events. Its methods must not call back into the hub, except to cancel a
 * watcher.
 */
export interface WatchSink {
  /**
   * Receives events [from, to) of `run`, which are one or more whole revisions. Returns false if
   * the sink is full. It has then accepted nothing, and the watcher gets no more events until
   * `resume`.
   *
   * The run's buffer is valid only during the call, unless `run.isLarge`. `isLive` is false during
   * catch-up. A sink may apply a lower limit to live events than to catch-up, which arrives in
   * larger batches.
   */
  deliver(run: EventRun, from: number, to: number, isLive: boolean): boolean;
  /**
   * Receives the next events, at least one, of a revision that is too large to hold in memory.
   * Until the last part, the watcher gets nothing else except `compacted`. `totalBytes` is the size
   * of all parts together, and may be Infinity if that exceeds `maxMeasuredBytes`. The return value
   * is the same as for `deliver`, and the sink may keep the run's buffer.
   */
  deliverPart(run: EventRun, totalBytes: number, isLast: boolean): boolean;
  /**
   * Size up to which the hub measures a large revision before delivering its first part. Measuring
   * reads the revision an extra time, and 0 disables it.
   */
  readonly maxMeasuredBytes: number;
  /**
   * Reports that the watcher's next events have been compacted, which ends the watcher. Returns
   * false if the sink is full, and is then called again after `resume`. If the events are damaged
   * instead, the revision is 0 and `damage` is the error.
   */
  compacted(compactRevision: number, damage?: EtcdError): boolean;
  /**
   * Reports that the watcher was behind and has now received everything up to the current revision.
   */
  caughtUp(): void;
}

interface WatcherHost {
  cancel(watcher: Watcher): void;
  resume(watcher: Watcher): void;
}

type WatcherState = "synced" | "future" | "ready" | "blocked" | "ended";

/**
 * One watch. Its `state` is one of:
 *
 * - synced: it receives events as they are published.
 * - future: its start revision has not been reached.
 * - ready: it is behind and queued for catch-up.
 * - blocked: it is behind and its sink is full.
 * - ended: it has been cancelled.
 */
export class Watcher {
  readonly sink: WatchSink;
  readonly startRevision: number;
  /** This and the following fields are for the hub's use only. */
  readonly group: WatchGroup;
  state: WatcherState = "ready";
  /** The first revision not yet delivered. It is maintained only while the watcher is behind. */
  nextRevision: number;
  /** Set while `nextRevision` is delivered in parts. The next part begins at `nextSub`. */
  large: LargeRevision | undefined;
  nextSub = 0;
  /** The watcher's index in `group.synced`, or -1 if it is not there. */
  slot = -1;
  readonly #hub: WatcherHost;

  constructor(hub: WatcherHost, group: WatchGroup, startRevision: number, sink: WatchSink) {
    this.#hub = hub;
    this.group = group;
    this.startRevision = startRevision;
    this.nextRevision = startRevision;
    this.sink = sink;
  }

  /** Ends the watcher. Its sink is not called again. */
  cancel(): void {
    this.#hub.cancel(this);
  }

  /** Resumes a blocked watcher once its sink can accept events again. */
  resume(): void {
    this.#hub.resume(this);
  }
}

/** The watchers of one range that have the same options. Only the hub modifies the fields. */
export class WatchGroup {
  readonly range: WatchRange;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** Number of watchers that refer to this group, in any state. */
  watcherCount = 0;
  /** The watchers that have received everything published so far, except for `run`. */
  readonly synced: Watcher[] = [];
  /** Events that have been published but not yet delivered to `synced`. */
  run: EventRun | undefined;

  constructor(range: WatchRange, options: WatchOptions) {
    this.range = range;
    this.prevKv = options.prevKv;
    this.noPut = options.noPut;
    this.noDelete = options.noDelete;
  }

  covers(key: string): boolean {
    const { start, end } = this.range;
    return end === undefined ? key === start : key >= start && (end === openEnd || key < end);
  }

  wants(event: WatchableEvent): boolean {
    return event.type === 0 ? !this.noPut : !this.noDelete;
  }
}

/**
 * A single key if `end` is undefined, and otherwise [start, end). A null `end` means no upper
 * bound.
 */
export interface WatchRange {
  readonly start: string;
  readonly end: IntervalEnd | undefined;
  readonly groups: WatchGroup[];
}

export interface WatchOptions {
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
}
