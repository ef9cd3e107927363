// An index from keys to the watchers that want them. Watchers with the same range and options form
// a group, so that an event is matched and encoded once for all of them. Single keys are in a Map
// and ranges are in an interval tree, both keyed by latin1 strings.

import { assert } from "../../../base/assert.ts";
import { type IntervalEnd, IntervalTree } from "./interval-tree.ts";
import { WatchGroup, type WatchOptions, type WatchRange } from "./watcher.ts";

/**
 * Maximum size of a group, because a group is served in one step. Further identical watchers form
 * another group.
 */
const maxGroupWatchers = 2048;

export class WatchIndex {
  /** All groups in the index. */
  readonly groups = new Set<WatchGroup>();
  groupsWithPrevKv = 0;
  readonly #keys = new Map<string, WatchRange>();
  readonly #ranges = new IntervalTree<WatchRange>();

  /**
   * Returns a group for this range and these options, creating one if necessary, and increments its
   * watcher count.
   */
  acquire(start: string, end: IntervalEnd | undefined, options: WatchOptions): WatchGroup {
    let range = end === undefined ? this.#keys.get(start) : this.#ranges.get(start, end);
    if (range === undefined) {
      range = { start, end, groups: [] };
      if (end === undefined) this.#keys.set(start, range);
      else this.#ranges.insert(start, end, range);
    }
    let group = range.groups.findLast(
      (other) => other.watcherCount < maxGroupWatchers && sameOptions(other, options),
    );
    if (group === undefined) {
      group = new WatchGroup(range, options);
      range.groups.push(group);
      this.groups.add(group);
      if (group.prevKv) this.groupsWithPrevKv++;
    }
    group.watcherCount++;
    return group;
  }

  /** Decrements a group's watcher count, and removes the group when the count reaches zero. */
  release(group: WatchGroup): void {
    assert(group.watcherCount > 0, "a watch group was released more often than it was acquired");
    group.watcherCount--;
    if (group.watcherCount > 0) return;
    this.groups.delete(group);
    if (group.prevKv) this.groupsWithPrevKv--;
    const range = group.range;
    range.groups.splice(range.groups.indexOf(group), 1);
    if (range.groups.length > 0) return;
    if (range.end === undefined) this.#keys.delete(range.start);
    else this.#ranges.remove(range.start, range.end);
  }

  /** Appends every range that contains `key` to `out`. */
  find(key: string, out: WatchRange[]): void {
    const single = this.#keys.get(key);
    if (single !== undefined) out.push(single);
    if (this.#ranges.size > 0) this.#ranges.stab(key, out);
  }
}

function sameOptions(a: WatchOptions, b: WatchOptions): boolean {
  return a.prevKv === b.prevKv && a.noPut === b.noPut && a.noDelete === b.noDelete;
}
