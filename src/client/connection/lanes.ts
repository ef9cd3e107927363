// Indexes the keys and ranges that have unfinished calls, for `CallOrder`. A lane exists only while a
// turn is in it.

import { latin1 } from "../../base/bytes.ts";
import { SortedKeys } from "../../base/collections/sorted-keys.ts";

/** A key, or a range if `rangeEnd` is not empty, as in a request. */
export interface Keys {
  readonly key?: Uint8Array | undefined;
  readonly rangeEnd?: Uint8Array | undefined;
}

export class Lanes<Turn> {
  readonly #keys = new Map<string, Lane<Turn>>();
  readonly #sorted = new SortedKeys();
  /** Every call is compared with each of these, since few range writes are in flight at a time. */
  readonly #ranges = new Map<string, Lane<Turn>>();

  all(): Lane<Turn>[] {
    return [...this.#keys.values(), ...this.#ranges.values()];
  }

  overlapping(keys: Keys): Lane<Turn>[] {
    const [start, end] = boundsOf(keys);
    const names = keys.rangeEnd?.length ? this.#sorted.slice(start, end, this.#keys.size) : [start];
    const lanes = names.map((name) => this.#keys.get(name)).filter((lane) => lane !== undefined);
    for (const lane of this.#ranges.values())
      if (isBefore(start, lane.end) && isBefore(lane.start, end)) lanes.push(lane);
    return lanes;
  }

  /** Returns the lane of exactly these keys. The caller must `leave` it. */
  join(keys: Keys): Lane<Turn> {
    const lanes = keys.rangeEnd?.length ? this.#ranges : this.#keys;
    const [start, end] = boundsOf(keys);
    const name = lanes === this.#keys ? start : JSON.stringify([start, end]);
    const lane = lanes.get(name) ?? new Lane(start, end);
    if (lane.turns++ > 0) return lane;
    lanes.set(name, lane);
    if (lanes === this.#keys) this.#sorted.add(name);
    return lane;
  }

  leave(lane: Lane<Turn>, turn: Turn): void {
    lane.reads.delete(turn);
    if (lane.lastWrite === turn) lane.lastWrite = undefined;
    if (lane.lastPlainWrite === turn) lane.lastPlainWrite = undefined;
    if (--lane.turns > 0) return;
    if (this.#keys.get(lane.start) !== lane)
      this.#ranges.delete(JSON.stringify([lane.start, lane.end]));
    else if (this.#keys.delete(lane.start)) this.#sorted.delete(lane.start);
  }
}

/** The unfinished calls on one key or range. */
export class Lane<Turn> {
  readonly start: string;
  /** Undefined if a range has no upper bound. */
  readonly end: string | undefined;
  lastWrite: Turn | undefined;
  /** The last write that is not an update. */
  lastPlainWrite: Turn | undefined;
  /** The position of the latest call that writes. */
  writtenAt = 0;
  /** The reads that were called after the last write. */
  readonly reads = new Set<Turn>();
  /** The number of writes that are held up, by cause. See `CallOrder.delay`. */
  readonly delays = { function: 0, schema: 0, member: 0 };
  turns = 0;
  writes = 0;
  isBusy = false;
  /** The consecutive replies at whose pace the backlog would be late. See `overlapBurst`. */
  lateReplies = 0;

  constructor(start: string, end: string | undefined) {
    this.start = start;
    this.end = end;
  }
}

function boundsOf({ key, rangeEnd }: Keys): [string, string | undefined] {
  const [start, end] = [key ? latin1(key) : "", rangeEnd?.length ? latin1(rangeEnd) : ""];
  return [start, end === "" ? `${start}\0` : end === "\0" ? undefined : end];
}

function isBefore(start: string, end: string | undefined): boolean {
  return end === undefined || start < end;
}
