// One watcher, where its events go, and the group of all that want the same. Their state belongs to the hub.

import type { EventRun } from "./event-run.ts";
import { type IntervalEnd, openEnd } from "./interval-tree.ts";
import type { LargeRevision } from "./large-revision.ts";
import type { WatchableEvent } from "./watch-event.ts";

/** What a watcher asks for. */
export interface WatchSpec {
  readonly key: Uint8Array;
  /** Exclusive. undefined: the one key; empty: every key from `key` on. */
  readonly rangeEnd: Uint8Array | undefined;
  /** First revision wanted; 0 or less: from now on. */
  readonly startRevision: number;
  readonly prevKv?: boolean;
  readonly noPut?: boolean;
  readonly noDelete?: boolean;
}

/** Where a watcher's events go. Called from `flush` and `catchUp` only; must not call the hub back except `cancel`. */
export interface WatchSink {
  /**
   * Events [from, to) of `run`, whole revisions, at least one event. Returns false when it is full: then nothing
   * was taken, and the watcher gets nothing more until `resume`. The run's buffer is valid during the call,
   * a large one for good.
   * A sink may refuse what is live sooner than what was caught up, which comes in larger pieces.
   */
  deliver(run: EventRun, from: number, to: number, isLive: boolean): boolean;
  /**
   * The next events of a revision that is too large to hold in memory, at least one. Until the last part the watcher
   * gets nothing else, except `compacted`. `totalBytes` is the size of all parts together; it may be Infinity if that
   * exceeds `measuredBytesMax`. The result is as for `deliver`, and the sink may keep the run's buffer.
   */
  deliverPart(run: EventRun, totalBytes: number, isLast: boolean): boolean;
  /** How far the hub measures a large revision before the first part. Measuring reads it once more; 0 skips that. */
  readonly measuredBytesMax: number;
  /** History before `compactRevision` is gone and with it what comes next: the watcher has ended. False: full, as above. */
  compacted(compactRevision: number): boolean;
  /** The watcher was behind and has now seen everything up to the current revision. */
  caughtUp(): void;
}

interface WatcherHost {
  cancel(watcher: Watcher): void;
  resume(watcher: Watcher): void;
}

type WatcherState = "synced" | "future" | "ready" | "blocked" | "ended";

/** One watch. `state`: synced; future (starts later); ready to be caught up; blocked (behind, sink full); ended. */
export class Watcher {
  readonly sink: WatchSink;
  readonly startRevision: number;
  /** For the hub. */
  readonly group: WatchGroup;
  state: WatcherState = "ready";
  /** The first revision not yet delivered; kept only while behind. */
  nextRevision: number;
  /** Set while `nextRevision` is delivered in parts. The next part begins at `nextSub`. */
  large: LargeRevision | undefined;
  nextSub = 0;
  /** Where it stands in `group.synced`. */
  slot = -1;
  readonly #hub: WatcherHost;

  constructor(hub: WatcherHost, group: WatchGroup, startRevision: number, sink: WatchSink) {
    this.#hub = hub;
    this.group = group;
    this.startRevision = startRevision;
    this.nextRevision = startRevision;
    this.sink = sink;
  }

  /** Ends the watcher; its sink is not called again. */
  cancel(): void {
    this.#hub.cancel(this);
  }

  /** The sink has room again. */
  resume(): void {
    this.#hub.resume(this);
  }
}

/** Watchers of one range with the same options. Fields belong to the hub. */
export class WatchGroup {
  readonly range: WatchRange;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** All watchers that refer to this group, whatever their state. */
  watcherCount = 0;
  /** Those that have seen everything published so far, `run` excepted. */
  readonly synced: Watcher[] = [];
  /** Published and not yet delivered to `synced`. */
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

/** One key (`end` undefined), or [start, end); a null end is open. */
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
