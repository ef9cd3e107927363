// Remnants are the intact entries beyond a gap in a damaged log. They can extend any member's log
// that ends directly before one of them. That is as safe as a delayed append from the leader that
// created them, because it acknowledges nothing. They can also replace the uncommitted end of a log
// if they reach a later term, since elections rely only on a log never becoming less recent.

import type { LogPosition, RaftLog } from "../raft-log.ts";
import { type Entry, EntryType } from "../types.ts";

export interface Remnant extends Entry {
  /** The term at which a log must end for this entry to continue it. */
  readonly previousTerm: number;
}

/** Remnants by index. */
export type Remnants = ReadonlyMap<number, Remnant>;

/** Says that remnants continue every log that ends in `term` at an index in [first, last]. */
export type Span = [term: number, first: number, last: number];

/** Consecutive entries, and the term of the one before them. */
export interface Offer {
  readonly previousTerm: number;
  readonly entries: readonly Entry[];
}

/** A replacement must fit into one message. */
const maxReplacementBytes = 16 * 1024 * 1024;

/** Returns the remnants that continue a log. It stops after the entry that reaches `maxBytes`. */
export function continuation(remnants: Remnants, end: LogPosition, maxBytes: number): Entry[] {
  const entries: Entry[] = [];
  for (let last = end, bytes = 0; bytes <= maxBytes; ) {
    const next = remnants.get(last.index + 1);
    if (next?.previousTerm !== last.term) break;
    entries.push({ term: next.term, index: next.index, type: next.type, data: next.data });
    bytes += next.data.length;
    last = next;
  }
  return entries;
}

/** Returns the remnants that may make a log more recent. */
export function offerFor(
  remnants: Remnants,
  end: LogPosition,
  applied: number,
  maxBytes: number,
): Offer {
  const entries = continuation(remnants, end, maxBytes);
  if (entries.length > 0) return { previousTerm: end.term, entries };
  return replacementFor(remnants, end, applied);
}

/**
 * Returns the remnants after `applied` that lead up to a later term than the log's. They can replace
 * its end, which may never have been committed.
 */
export function replacementFor(remnants: Remnants, end: LogPosition, applied: number): Offer {
  const entries: Entry[] = [];
  let next = [...remnants.values()].find(({ term }) => term > end.term);
  let previousTerm = next?.term ?? 0;
  for (
    let bytes = 0;
    next?.term === previousTerm && next.index > applied && bytes < maxReplacementBytes;
  ) {
    entries.push(next);
    bytes += next.data.length;
    previousTerm = next.previousTerm;
    next = remnants.get(next.index - 1);
  }
  return { previousTerm, entries: entries.reverse() };
}

/** Returns the part of an offer that attaches to `log` and makes it more recent. */
export function usablePart(log: RaftLog, { previousTerm, entries }: Offer): readonly Entry[] {
  const start = 1 + entries.findLastIndex(({ index, term }) => log.matches(index, term));
  const [first, last] = [entries[start], entries.at(-1)];
  if (!first || !last || first.index <= log.committed) return [];
  const isAttached = start > 0 || log.matches(first.index - 1, previousTerm);
  const isContiguous = entries.every(({ index }, at) => index === first.index - start + at);
  return isAttached && isContiguous && makeMoreRecent(log, first, last) ? entries.slice(start) : [];
}

/** Returns true if the entries from `first` to `last` extend the log or lead it to a later term. */
export function makeMoreRecent(log: RaftLog, first: Entry, last: Entry): boolean {
  return first.index > log.lastIndex() || last.term > log.lastTerm();
}

export function spansOf(remnants: Remnants): Span[] {
  const spans: Span[] = [];
  for (const { index, previousTerm } of remnants.values()) {
    const span = spans.at(-1);
    if (span?.[0] === previousTerm && span[2] === index - 2) span[2]++;
    else spans.push([previousTerm, index - 1, index - 1]);
  }
  return spans;
}

export function continues(spans: readonly Span[], { index, term }: LogPosition): boolean {
  return spans.some((span) => span[0] === term && span[1] <= index && index <= span[2]);
}

/**
 * Appends remnants, and commits every configuration change but the last. A leader proposes a change
 * only after it has applied the previous one, and elections rely on each member knowing that.
 */
export function extendLog(log: RaftLog, entries: readonly Entry[]): void {
  log.append(entries);
  const uncommitted = log.entriesFrom(log.committed + 1, Number.POSITIVE_INFINITY) ?? [];
  const changes = uncommitted.filter(({ type }) => type !== EntryType.normal);
  // The entries of term 1 found the cluster, and are committed from the start.
  const last = changes.at(-1);
  log.commitTo((last?.term === 1 ? last : changes.at(-2))?.index ?? 0);
}
