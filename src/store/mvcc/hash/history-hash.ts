// Computes HashKV of a store's history in steps. history-hasher.ts defines the hash. This file finds
// the changes that it covers, and uses the stored digests of compacted history where it may.

import { runSteps, StepCounter, type Steps } from "../../../base/async/steps.ts";
import { type ChangeVisitor, type PastChange, walkHistory } from "../state/history.ts";
import type { Page } from "../state/reader.ts";
import type { StoreState } from "../state/store-state.ts";
import { DigestPage, hasDigestsAt, readSummaries } from "../tables/chunk-digests.ts";
import { byRevision, GarbageList } from "../tables/garbage-list.ts";
import { walkChunks } from "../tables/history-table.ts";
import type { KeySpan } from "../tables/key-span.ts";
import { readMetadata } from "../tables/meta-table.ts";
import { type Revision, revisionKey } from "../tables/row-codec.ts";
import { versionAt } from "../tables/versions-table.ts";
import { HistoryHasher, omissionRule } from "./history-hasher.ts";

export interface KeyValueHash {
  readonly hash: number;
  /** The revision up to which changes were hashed. */
  readonly revision: number;
  readonly compactRevision: number;
  /**
   * Set on the hash of a compaction whose revision deletes the last key. etcd has two hashes for that
   * state, and this is the one that a member computes before it has compacted.
   */
  readonly uncompactedHash?: number;
}

export type HashFailure = { readonly error: "compacted" | "future" };

/** Limits on one step of hashing, which keep it to about a millisecond. */
const changesPerStep = 1024;
const bytesPerStep = 512 * 1024;
const chunksPerStep = 32;
export const startOfHistory: Revision = { main: 0, sub: 0 };

/**
 * Where a hash gets the compacted history. "digests" reads only the chunks that changed since the last
 * compaction. "values" reads everything, and so also verifies it.
 */
export type HashSource = "digests" | "values";

/** Returns etcd's HashKV at `revision`. No other compaction may begin meanwhile. */
export function* hashHistory(
  state: StoreState,
  revision: number,
  compactRevision: number,
  source: HashSource,
): Steps<number> {
  const { finishedCompaction } = readMetadata(state.backend);
  // This must be decided now, because a compaction in progress removes versions that `dead` lists.
  const usesDigests = source === "digests" && hasDigestsAt(state.backend, compactRevision);
  // etcd omits the compacted versions that a compaction at `revision` would remove, unless that
  // would leave no key at all.
  const omitsLater = compactRevision >= 0 && (yield* isAnyLive(state, revision));
  const first = { main: finishedCompaction, sub: 0 };
  const dead = new GarbageList();
  yield* walkInSteps(state, first, omitsLater ? revision : compactRevision, (change) => {
    const replaced = change.main > finishedCompaction && change.replaced();
    if (replaced && replaced.main <= compactRevision) dead.add(replaced);
    if (change.isTombstone && change.main <= compactRevision) dead.add(versionAt(change, true));
  });
  const omits = omissionRule<PastChange>(compactRevision, membershipIn(dead));
  const hasher = new HistoryHasher();
  const rest = usesDigests
    ? yield* addDigests(hasher, state, revision, dead, omits)
    : startOfHistory;
  yield* addChanges(hasher, state, rest, revision, omits);
  return hasher.finish();
}

/**
 * Adds the pages of digests that end at or before revision `lastMain`, and returns the first revision
 * after them. The `dead` versions must still be stored. Their chunks are hashed without
 * the changes that `omits` selects.
 */
export function* addDigests(
  hasher: HistoryHasher,
  { backend }: StoreState,
  lastMain: number,
  dead = new GarbageList(),
  omits?: (change: PastChange) => boolean,
): Steps<Revision> {
  const [changed, work] = [dead.byChunk(), new StepCounter(chunksPerStep)];
  const chunkHasher = new HistoryHasher();
  let next = changed.next().value?.[0];
  let rest = startOfHistory;
  for (const summaries of readSummaries(backend)) {
    for (const summary of summaries) {
      if (summary.main > lastMain) return rest;
      let page: DigestPage | undefined;
      for (; next && byRevision(next, summary) <= 0; next = changed.next().value?.[0]) {
        page ??= DigestPage.read(backend, summary);
        // A chunk with one change holds only the dead version, which may be very large.
        if ((page?.sizeOf(next)?.changes ?? 0) > 1) {
          walkChunks(backend, revisionKey(next.chunkMain, next.chunkSub), lastMain, (chunk) => {
            while (chunk.next()) if (!omits?.(chunk)) chunkHasher.addCurrent(chunk);
            return false;
          });
        }
        page?.replace(next, chunkHasher.take());
        if (work.endsStep()) yield;
      }
      hasher.addDigest(page?.digest() ?? summary);
      rest = { main: summary.main, sub: summary.sub + 1 };
    }
    yield;
  }
  return rest;
}

/** Reads and adds the changes from `first` through revision `lastMain`. */
export function addChanges(
  hasher: HistoryHasher,
  state: StoreState,
  first: Revision,
  lastMain: number,
  omits?: (change: PastChange) => boolean,
): Steps {
  return walkInSteps(state, first, lastMain, (change, source, start, end) => {
    if (!omits?.(change))
      hasher.add(change.main, change.sub, change.isTombstone, source, start, end);
  });
}

function* walkInSteps(
  state: StoreState,
  first: Revision,
  lastMain: number,
  visit: (...change: Parameters<ChangeVisitor>) => void,
): Steps {
  for (let next: Revision | undefined = first; next; ) {
    const { main, sub } = next;
    let [changes, bytes] = [0, 0];
    next = undefined;
    const step: ChangeVisitor = (change, source, start, end) => {
      if (changes++ < changesPerStep && bytes < bytesPerStep) visit(change, source, start, end);
      else next = { main: change.main, sub: change.sub };
      bytes += end - start;
      return next === undefined;
    };
    walkHistory(state, main, lastMain, step, sub);
    yield;
  }
}

/** Hashes every change that is still stored, including those that compaction has yet to remove. */
export function hashStoredHistory(state: StoreState): number {
  const hasher = new HistoryHasher();
  runSteps(addChanges(hasher, state, startOfHistory, state.currentRevision));
  return hasher.finish();
}

export function* isAnyLive(state: StoreState, revision: number): Steps<boolean> {
  if (revision === state.currentRevision) return state.counts.total > 0;
  // Revision 1 is the empty initial state.
  if (revision <= 1) return false;
  for (let span: KeySpan | undefined = { start: "", end: undefined }; span; ) {
    const page: Page = state.reader.page(span, state.stepKeys, revision);
    if (page.keys.length > 0) return true;
    span = page.rest;
    yield;
  }
  return false;
}

/** Returns a test of whether a version is in `list`. It must be called in ascending revision order. */
function membershipIn(list: GarbageList): (version: Revision) => boolean {
  const rest = list.inOrder();
  let next = rest.next().value;
  return (version) => {
    while (next && byRevision(next, version) < 0) next = rest.next().value;
    return next !== undefined && byRevision(next, version) === 0;
  };
}
