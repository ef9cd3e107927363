// Checks that sources belong to one history. Ids cannot decide that, because clusters that start
// with the same flags have the same ids, and so does a cluster that was restored from a backup.

import { assert } from "../../base/assert.ts";
import { mergeSorted } from "../../base/collections/merge-sorted.ts";
import { ascending } from "../../base/collections/sorted-keys.ts";
import { OperationError } from "../../base/operation-error.ts";
import { isPlaceholder } from "./draft.ts";
import { type Change, positionOf, type Source } from "./source.ts";

export interface Comparison {
  /** A revision at which the sources contradict each other. */
  readonly conflict?: number;
  /** Whether both hold the same change somewhere. */
  readonly overlaps: boolean;
}

/** Compares the changes with revisions in (`after`, `upTo`]. */
export function compareChanges(
  a: Source,
  b: Source,
  after = 0,
  upTo = Number.POSITIVE_INFINITY,
): Comparison {
  let overlaps = false;
  const last = Math.min(upTo, a.revision, b.revision);
  if (last <= after) return { overlaps };
  for (const [first, second] of alignChanges(
    [a, b].map((one) => one.changes(positionOf(after + 1))),
  )) {
    const { main, position, key, value, keyValue } = (first ?? second) as Change;
    if (main > last) break;
    if (key === "" || isPlaceholder(first?.value) || isPlaceholder(second?.value)) continue;
    assert(
      !first || !second || first.position === second.position,
      "aligned changes share a position",
    );
    const other = first ? b : a;
    if (first && second) {
      overlaps = value ? keyValue.equals(second.keyValue) : key === second.key && !second.value;
      if (!overlaps) return { conflict: main, overlaps };
    } else if (main > other.compacted && other.covers(position))
      return { conflict: main, overlaps };
  }
  return { overlaps };
}

/** Also compares the live keys, which outlast both compaction and a damaged history. */
export function compareSources(a: Source, b: Source): Comparison {
  if (a.revision > b.revision) return compareSources(b, a);
  const comparison = compareChanges(a, b);
  if (a.end > b.end || a.end !== positionOf(a.revision + 1)) return comparison;
  for (const [key, { main, sub }] of b.liveKeys()) {
    const position = main <= a.revision ? a.livePosition(key) : undefined;
    if (position !== undefined && position !== positionOf(main, sub))
      return { conflict: main, ...comparison };
  }
  return comparison;
}

export function otherHistory(names: readonly string[], reason: string): OperationError {
  return new OperationError(
    `cannot combine ${[...new Set(names)].join(" and ")}: they belong to different histories (${reason})`,
    "pass only backups and directories of this cluster",
  );
}

/** Yields one sparse array for each position, with the change that each stream has there. */
export function* alignChanges(
  streams: readonly Iterable<Change>[],
): Generator<(Change | undefined)[]> {
  const numbered = streams.map(function* (stream, number) {
    for (const change of stream) yield { change, number };
  });
  let group: (Change | undefined)[] = [];
  for (const { change, number } of mergeSorted(numbered, (a, b) =>
    ascending(a.change.position, b.change.position),
  )) {
    if (group.length > 0 && group.at(-1)?.position !== change.position) {
      yield group;
      group = [];
    }
    group[number] = change;
  }
  if (group.length > 0) yield group;
}
