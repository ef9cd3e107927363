// Indexes the keys and ranges that have unfinished calls, for `CallOrder`. A lane exists only while a
// turn is in it.

import { latin1 } from "../../base/bytes.ts";
import { SortedKeys } from "../../base/collections/sorted-keys.ts";
import { TransientMap } from "../../base/collections/transient.ts";

/** A key, or a range if `rangeEnd` is not empty, as in a request. */
export interface Keys {
  readonly key?: Uint8Array | undefined;
  readonly rangeEnd?: Uint8Array | undefined;
}

export class Lanes<Turn> {
  readonly #keys = new TransientMap<string, Lane<Turn>>();
  /** The order of the keys is kept from the first range on, until no key has a lane. */
  #sorted: SortedKeys | undefined;
  /** Every call is compared with each of these, since few range writes are in flight at a time. */
  readonly #ranges = new Map<string, Lane<Turn>>();

  all(): Lane<Turn>[] {
    return [...this.#keys.values(), ...this.#ranges.values()];
  }

  /** Returns the lanes that share a key with `lane`, which need not have been joined. */
  overlapping(lane: Lane<Turn>): Lane<Turn>[] {
    const lanes = lane.isRange ? this.#keysIn(lane) : [lane];
    if (this.#ranges.size === 0) return lanes;
    for (const other of this.#ranges.values())
      if (isBefore(lane.start, other.end) && isBefore(other.start, lane.end)) lanes.push(other);
    return lanes;
  }

  /** Returns the lane of exactly these keys. The caller must `leave` it. */
  join(keys: Keys): Lane<Turn> {
    const created = new Lane<Turn>(keys);
    const lanes = created.isRange ? this.#ranges : this.#keys;
    const lane = lanes.get(created.name) ?? created;
    if (lane.turns++ > 0) return lane;
    lanes.set(lane.name, lane);
    if (!lane.isRange) this.#sorted?.add(lane.name);
    return lane;
  }

  leave(lane: Lane<Turn>, turn: Turn): void {
    lane.reads?.delete(turn);
    if (lane.lastWrite === turn) lane.lastWrite = undefined;
    if (lane.lastPlainWrite === turn) lane.lastPlainWrite = undefined;
    if (--lane.turns > 0) return;
    if (lane.isRange) return void this.#ranges.delete(lane.name);
    this.#keys.delete(lane.name);
    if (this.#keys.size === 0) this.#sorted = undefined;
    this.#sorted?.delete(lane.name);
  }

  #keysIn({ start, end }: Lane<Turn>): Lane<Turn>[] {
    if (this.#keys.size === 0) return [];
    if (this.#sorted === undefined) {
      this.#sorted = new SortedKeys();
      for (const { name } of this.#keys.values()) this.#sorted.add(name);
    }
    const names = this.#sorted.slice(start, end, this.#keys.size);
    return names.map((name) => this.#keys.get(name) as Lane<Turn>);
  }
}

/** The unfinished calls on one key or range. */
export class Lane<Turn> {
  readonly name: string;
  readonly start: string;
  lastWrite: Turn | undefined;
  /** The last write that is not an update. */
  lastPlainWrite: Turn | undefined;
  /** The position of the latest call that writes. */
  writtenAt = 0;
  /** The reads that were called after the last write, if there were any. */
  reads: Set<Turn> | undefined;
  /** The number of writes that are held up, by cause. See `CallOrder.delay`. */
  readonly delays = { function: 0, schema: 0, member: 0 };
  turns = 0;
  writes = 0;
  isBusy = false;
  /** The consecutive replies at whose pace the backlog would be late. See `overlapBurst`. */
  lateReplies = 0;
  readonly #rangeEnd: string;

  constructor({ key, rangeEnd }: Keys) {
    this.start = key ? latin1(key) : "";
    this.#rangeEnd = rangeEnd?.length ? latin1(rangeEnd) : "";
    this.name = this.isRange ? JSON.stringify([this.start, this.#rangeEnd]) : this.start;
  }

  get isRange(): boolean {
    return this.#rangeEnd !== "";
  }

  /** Undefined if a range has no upper bound. */
  get end(): string | undefined {
    if (!this.isRange) return `${this.start}\0`;
    return this.#rangeEnd === "\0" ? undefined : this.#rangeEnd;
  }
}

function isBefore(start: string, end: string | undefined): boolean {
  return end === undefined || start < end;
}
