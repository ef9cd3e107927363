// Counts the keys of a range in steps. KeyCounts knows the counts of whole buckets, so only the
// partial buckets at the two edges are read.
//
// An edge can contain any number of deleted keys, as the head of a queue does. It is then faster to
// count the part of each edge bucket that is outside the range and subtract it.
//
// The buckets describe only the current revision. For a past revision, the keys that were created
// and deleted since then correct their sum. A later page of a paged list needs neither buckets nor
// history, because the page before it left the count of the remaining keys (remaining-counts.ts).
//
// The costs of these methods are not known in advance, so two of them take turns until one ends.

import type { Steps } from "../../../base/async/steps.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { type ChangeVisitor, walkHistory } from "../state/history.ts";
import type { Page } from "../state/reader.ts";
import type { StoreState } from "../state/store-state.ts";
import { isBelow, type KeySpan } from "../tables/key-span.ts";

/** One step of `countDelta` reads this many bytes of history for each key of a usual step. */
const historyBytesPerKey = 512;
/**
 * Steps that the first method runs alone before the second joins the race. They are enough for two
 * typical edges.
 */
const headStartSteps = 4;

/**
 * Returns the steps that count the keys in `span` at `revision`. It reads the bucket counts
 * immediately, because every write changes them. The steps may be run later.
 */
export function countKeys(state: StoreState, span: KeySpan, revision: number): Steps<number> {
  const within = countWithin(state, span, revision);
  const known = state.remainingCounts.around(span, revision);
  if (known) return race(countFromOutside(state, span, revision, known), within);
  const around = revision === state.visibleRevision && state.counts.countAround(span);
  return around ? race(within, countFromOutside(state, span, revision, around)) : within;
}

function* race(usual: Steps<number>, other: Steps<number>): Steps<number> {
  for (let steps = 0; ; steps++) {
    const step = (steps > headStartSteps && steps % 2 === 1 ? other : usual).next();
    if (step.done) return step.value;
    yield;
  }
}

function* countFromOutside(
  state: StoreState,
  span: KeySpan,
  revision: number,
  around: KeySpan & { readonly count: number },
): Steps<number> {
  const margins: KeySpan[] = [{ start: around.start, end: span.start }];
  if (span.end !== undefined) margins.push({ start: span.end, end: around.end });
  return around.count - (yield* countByReading(state, margins, revision, 0));
}

function countWithin(state: StoreState, span: KeySpan, revision: number): Steps<number> {
  const { counts, visibleRevision } = state;
  const whole = counts.countWhole(span);
  const direct = countByReading(state, [span], revision, 0);
  if (!whole || visibleRevision - revision > whole.count) return direct;
  const edges: KeySpan[] = [{ start: span.start, end: whole.start }];
  if (whole.end !== undefined) edges.push({ start: whole.end, end: span.end });
  if (revision === visibleRevision) return countByReading(state, edges, revision, whole.count);
  const delta = countDelta(state, whole, revision, visibleRevision);
  return race(sumOf(delta, countByReading(state, edges, revision, whole.count)), direct);
}

function* sumOf(first: Steps<number>, second: Steps<number>): Steps<number> {
  return (yield* first) + (yield* second);
}

/** Returns how many more keys were live in `span` at `revision` than at `lastRevision`. */
function* countDelta(
  state: StoreState,
  { start, end }: KeySpan,
  revision: number,
  lastRevision: number,
): Steps<number> {
  const view = new KeyValueView();
  let delta = 0;
  let next: { main: number; sub: number } | undefined = { main: revision + 1, sub: 0 };
  let work = 0;
  const visit: ChangeVisitor = ({ main, sub, isTombstone }, source, from, to) => {
    if (work >= state.stepKeys) {
      next = { main, sub };
      return false;
    }
    work += 1 + (to - from) / historyBytesPerKey;
    view.read(source, from, to);
    if (!isTombstone && view.version !== 1) return true;
    const key = source.latin1Slice(view.keyStart, view.keyEnd);
    if (key >= start && isBelow(key, end)) delta += isTombstone ? 1 : -1;
    return true;
  };
  while (next) {
    const { main, sub } = next;
    yield* state.prefetcher.waitForHistory(main, sub, state.stepKeys * historyBytesPerKey);
    next = undefined;
    work = 0;
    walkHistory(state, main, lastRevision, visit, sub);
    yield;
  }
  return delta;
}

function* countByReading(
  state: StoreState,
  spans: readonly KeySpan[],
  revision: number,
  known: number,
): Steps<number> {
  let count = known;
  for (const first of spans) {
    for (let span: KeySpan | undefined = first; span; ) {
      const page: Page = yield* state.page(span, 2 * state.stepKeys, revision);
      count += page.keys.length;
      span = page.rest;
      if (span) yield;
    }
  }
  return count;
}
