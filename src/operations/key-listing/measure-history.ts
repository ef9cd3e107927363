// Measures the history below each entry of a level: the earlier values and the deletions that a
// compaction would discard.
//
// No server reports this, so the history is replayed with a watch. Every earlier value is the previous
// value of exactly one event. An estimate from each key's version would be cheaper, but it would miss
// deleted keys, and would blame rewrites that were compacted long ago.
//
// The replay goes backwards in windows of doubling size, so that it has the newest history when it
// reaches a limit. A watch that began at the oldest revision would also make etcd load its whole history
// for every 1,000 revisions that it sends, while it blocks writes.

import { latin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { CompactedError, PortalError } from "../../client/errors.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import { replayChanges } from "../revert/replay-changes.ts";
import type { KeyWalk } from "./key-walk.ts";
import { folderRule, subfolderOf } from "./walk-level.ts";

export interface HistoryOptions {
  readonly separator: Uint8Array;
  /** The number of newest revisions to replay. The default depends on the server. */
  readonly maxRevisions?: number | undefined;
  readonly timeoutMs: number;
  /** The number of entries, and of subfolders, whose sums are kept. */
  readonly maxSums?: number;
}

export interface LevelHistory {
  /** The sizes by name, as latin1 strings. A folder's name is followed by `folderMark`. */
  readonly entries: Map<string, number>;
  /** The sizes of the folders directly inside the entries, by their whole prefix. */
  readonly subfolders: Map<string, number>;
  bytes: number;
  /** The history is complete for this many of the newest revisions. */
  revisions: number;
  /** Why older history was not measured. Undefined if there is none. */
  stoppedBy: "revisions" | "time" | PortalError | undefined;
}

/** This is not a byte, so it tells the folder "a/" from a key of the same name. */
export const folderMark = "\u0100";
/** This limits the time for which each of etcd's scans blocks its writes. */
export const maxEtcdRevisions = 20_000;
const firstWindow = 32;

/** Rejects only if the keys cannot be read at all. A replay that fails returns what it has found. */
export async function measureHistory(
  client: Client,
  walk: KeyWalk,
  options: HistoryOptions,
): Promise<LevelHistory> {
  const { spans, revision } = await walk.readableSpans();
  const { maxRevisions = client.isOnPortal ? Number.POSITIVE_INFINITY : maxEtcdRevisions } =
    options;
  let history = emptyHistory();
  const folderOf = folderRule(walk.prefix, options.separator);
  // Revision 1 is the empty store.
  let [oldest, last, oldestCounted] = [2, revision, Number.POSITIVE_INFINITY];
  const onEvent = (event: WatchEvent) => {
    oldestCounted = Math.min(oldestCounted, event.revision);
    addEvent(history, event, folderOf(event.kv.key), options);
  };
  const deadlineMs = performance.now() + options.timeoutMs;
  try {
    while (last >= oldest) {
      if (history.revisions >= maxRevisions) return { ...history, stoppedBy: "revisions" };
      const size = Math.max(firstWindow, history.revisions);
      const first = Math.max(oldest, last - size + 1, revision - maxRevisions + 1);
      try {
        for (const span of spans) {
          const maxWaitMs = deadlineMs - performance.now();
          const window = { first, last, prevKv: true, maxWaitMs };
          if (maxWaitMs <= 0 || (await replayChanges(client, span, window, onEvent)) < last)
            return { ...history, stoppedBy: "time" };
        }
        last = first - 1;
        history.revisions = revision - last;
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
        oldest = Math.max(first, error.compactRevision) + 1;
        if (oldestCounted >= oldest && oldestCounted > last) continue;
        // A compaction during the replay has discarded history that was already counted.
        [history, last, oldestCounted] = [emptyHistory(), revision, Number.POSITIVE_INFINITY];
      }
    }
  } catch (error) {
    if (!(error instanceof PortalError)) throw error;
    history.stoppedBy = error;
  }
  return history;
}

function emptyHistory(): LevelHistory {
  return {
    entries: new Map(),
    subfolders: new Map(),
    bytes: 0,
    revisions: 0,
    stoppedBy: undefined,
  };
}

function addEvent(
  history: LevelHistory,
  { type, kv: { key }, previous }: WatchEvent,
  folder: Uint8Array | undefined,
  { separator, maxSums = 50_000 }: HistoryOptions,
): void {
  const replacedBytes = previous ? key.length + previous.value.length : 0;
  const bytes = replacedBytes + (type === "delete" ? key.length : 0);
  if (bytes === 0) return;
  history.bytes += bytes;
  addTo(history.entries, folder ? latin1(folder) + folderMark : latin1(key), bytes, maxSums);
  const subfolder = folder && subfolderOf(folder, key, separator);
  if (subfolder) addTo(history.subfolders, latin1(subfolder), bytes, maxSums);
}

/** A full map forgets its smaller half, which can only make a sum too low. */
function addTo(sums: Map<string, number>, name: string, bytes: number, maxSums: number): void {
  sums.set(name, (sums.get(name) ?? 0) + bytes);
  if (sums.size <= maxSums) return;
  const smallestFirst = [...sums].sort((a, b) => a[1] - b[1]);
  for (const [small] of smallestFirst.slice(0, maxSums / 2)) sums.delete(small);
}
