// Replays past changes with a watch, and stops at a given revision.
//
// A watcher buffers thousands of events with their values while its reader is busy. The visitor is
// therefore synchronous. A caller that has to wait stops the replay and starts another one later.

import { latin1 } from "../../base/bytes.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { CompactedError, RolledBackError } from "../../client/errors.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import type { ByteString } from "../key-files/byte-string.ts";
import type { KeySpan } from "../key-files/stored-code.ts";
import { currentHeader, type KeyScope, selectorOf } from "./key-scope.ts";

const progressIntervalMs = 50;
const probeIntervalMs = 2_000;

export interface ReplayOptions {
  readonly first: number;
  /** The store must have reached this revision. */
  readonly last: number;
  readonly ignore?: "puts";
  readonly prevKv?: boolean;
  /** Stops the replay early, between two revisions. */
  readonly isFull?: () => boolean;
  /** Stops the replay early after this time. etcd's gRPC proxy never reports that it is complete. */
  readonly maxWaitMs?: number;
}

/**
 * Resolves to the revision up to which every change has been visited. Rejects with a
 * CompactedError if `first` is compacted, and with the error of a read if the store is unreachable.
 */
export async function replayChanges(
  client: Client,
  scope: KeyScope | KeySpan,
  { first, last, ignore, prevKv = false, isFull, maxWaitMs }: ReplayOptions,
  visit: (event: WatchEvent) => void,
): Promise<number> {
  if (first > last) return last;
  const failed = new AbortController();
  const probed = "from" in scope ? { key: latin1(scope.from), isPrefix: false } : scope;
  const watcher = client.watch("from" in scope ? scope : selectorOf(scope), {
    prevKv,
    startRevision: first,
    progressNotify: true,
    signal: failed.signal,
    ...(ignore && { ignore }),
  });
  // The server ignores a request for progress until the watch has caught up.
  const progress = setInterval(() => client.requestWatchProgress(), progressIntervalMs);
  // A watch reconnects forever, and a long history can keep it silent, so only a read reveals an outage.
  const probe = setInterval(
    () => currentHeader(client, probed).catch((error: unknown) => failed.abort(error)),
    probeIntervalMs,
  );
  const limit = maxWaitMs === undefined ? undefined : setTimeout(() => watcher.cancel(), maxWaitMs);
  try {
    for await (const { events, revision } of watcher.batches()) {
      for (const event of events) if (event.revision <= last) visit(event);
      if (revision >= last || isFull?.()) return Math.min(revision, last);
    }
    return watcher.nextRevision - 1;
  } catch (error) {
    throw failed.signal.reason ?? error;
  } finally {
    clearInterval(progress);
    clearInterval(probe);
    clearTimeout(limit);
  }
}

/**
 * Rejects with an OperationError if the endpoint does not report a watch's progress within
 * `timeoutMs`, where 0 means no limit. A replay through such an endpoint would never end.
 *
 * The replay itself cannot have this limit, because a long history can keep it silent for any time.
 * This watch has only one revision to catch up on.
 */
export async function checkWatchProgress(
  client: Client,
  scope: KeyScope,
  timeoutMs: number,
): Promise<void> {
  const { revision } = await currentHeader(client, scope);
  if (client.isOnPortal) return;
  const key = { key: scope.key || "\0", isPrefix: false };
  const limit = timeoutMs > 0 && { maxWaitMs: timeoutMs };
  const options = { first: revision, last: revision, ignore: "puts", ...limit } as const;
  if ((await replayChanges(client, key, options, () => {})) >= revision) return;
  throw new OperationError(
    "cannot read the history, because the endpoint did not report a watch's progress in time",
    "etcd's gRPC proxy never does, so pass a member's address in --endpoints; if it is a slow member, raise --command-timeout",
  );
}

/** Returns the keys that were deleted in these revisions, as far as they are not compacted. */
export async function deletedKeys(
  client: Client,
  scope: KeyScope,
  options: Pick<ReplayOptions, "first" | "last" | "maxWaitMs">,
  isWanted: (key: ByteString) => boolean = () => true,
): Promise<Set<ByteString>> {
  const keys = new Set<ByteString>();
  for (let from = options.first; ; ) {
    try {
      await replayChanges(client, scope, { ...options, first: from, ignore: "puts" }, ({ kv }) => {
        const key = latin1(kv.key);
        if (isWanted(key)) keys.add(key);
      });
      return keys;
    } catch (error) {
      from = revisionAfterCompaction(error, from);
    }
  }
}

/** Returns the oldest revision that can be watched. Throws `error` if it is not a compaction. */
export function revisionAfterCompaction(error: unknown, tried: number): number {
  const isCompaction = error instanceof CompactedError && !(error instanceof RolledBackError);
  if (!isCompaction || error.compactRevision <= tried) throw error;
  return error.compactRevision;
}
