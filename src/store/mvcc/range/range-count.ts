// Counts the keys of a range in steps. KeyCounts knows the counts of whole buckets, so only the
// partial buckets at the two edges are read.
//
// An edge can contain any number of deleted keys, as the head of a queue does. It is then faster to
// count the part of each edge bucket that is outside the range and subtract it.

import type { Steps } from "../../../base/async/steps.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { walkHistory } from "../history.ts";
import { isBelow, type KeySpan } from "../key-span.ts";
import type { Page } from "../reader.ts";
import type { StoreState } from "../store-state.ts";

/**
 * Maximum number of recent changes examined to adjust the counts to a past revision. Beyond this,
 * scanning the range is probably cheaper.
 */
const maxRecentChanges = 2000;
/**
 * Steps that the direct count runs alone before the count from outside joins the race. They are
 * enough for two typical edges.
 */
const headStartSteps = 4;

/**
 * Returns the steps that count the keys in `span` at `revision`. It reads the bucket counts
 * immediately, because every write changes them. The steps may be run later.
 */
export function countKeys(state: StoreState, span: KeySpan, revision: number): Steps<number> {
  const within = countWithin(state, span, revision);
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
  const whole = state.counts.countWhole(span);
  const delta = whole && countDeltaSince(state, whole, revision);
  if (!whole || delta === undefined) return countByReading(state, [span], revision, 0);
  const edges: KeySpan[] = [{ start: span.start, end: whole.start }];
  if (whole.end !== undefined) edges.push({ start: whole.end, end: span.end });
  return countByReading(state, edges, revision, whole.count + delta);
}

/**
 * Returns how many more keys were live in `span` at `revision` than are live now, or undefined if
 * too much has changed. This keeps a paginated listing at a fixed revision cheap, since each of its
 * pages needs the count.
 */
function countDeltaSince(state: StoreState, span: KeySpan, revision: number): number | undefined {
  if (revision === state.visibleRevision) return 0;
  const changed = changedSince(state, revision);
  if (!changed) return undefined;
  let delta = 0;
  for (const key of changed) {
    if (key < span.start || !isBelow(key, span.end)) continue;
    if (state.reader.meta(key)) delta--;
    if (state.reader.metaAt(key, revision)) delta++;
  }
  return delta;
}

/** Returns the keys changed after `revision`, or undefined if there are too many changes. */
function changedSince(state: StoreState, revision: number): ReadonlySet<string> | undefined {
  if (state.currentRevision - revision > maxRecentChanges) return undefined;
  const keys = new Set<string>();
  const view = new KeyValueView();
  let count = 0;
  walkHistory(state, revision + 1, state.visibleRevision, (_, source, start, end) => {
    const { keyStart, keyEnd } = view.read(source, start, end);
    keys.add(source.latin1Slice(keyStart, keyEnd));
    return ++count <= maxRecentChanges;
  });
  return count <= maxRecentChanges ? keys : undefined;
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
      const page: Page = state.reader.page(span, 2 * state.stepKeys, state.pastRevision(revision));
      count += page.keys.length;
      span = page.rest;
      if (span) yield;
    }
  }
  return count;
}
