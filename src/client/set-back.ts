// A store that was started afresh, or from a backup, may be at a lower revision than a watch has reached. It takes the
// watch all the same, as one of the future, and tells nothing until it has come so far again.

import { systemClock } from "../io/time/clock.ts";
import { delay } from "../io/time/delay.ts";
import { CompactedError, hasReason } from "./errors.ts";
import type { KeyspaceClient } from "./keyspace-client.ts";
import type { WatchBatch } from "./watch-event.ts";
import type { WatchOptions } from "./watcher.ts";

const retryMs = 1_000;

/** The batches of a watch. When the store turns out to be set back it throws as after a compaction: read again then. */
export async function* watchUntilSetBack(
  client: KeyspaceClient,
  prefix: string,
  options: Omit<WatchOptions, "onInterrupted">,
): AsyncGenerator<WatchBatch, void> {
  const ended = new AbortController();
  const { signal } = ended;
  let isAsking = false;
  let setBackTo: number | undefined;
  const ask = async () => {
    if (isAsking) return;
    isAsking = true;
    while (isAsking && !signal.aborted) {
      const reached = watcher.nextRevision - 1;
      try {
        // A read, since the watch's own answers may come from a member that is behind.
        const { revision } = await client.kv.count(`${prefix}\0`, { signal });
        isAsking = false;
        if (revision >= reached) return;
        setBackTo = revision;
        watcher.cancel();
      } catch (error) {
        if (hasReason(error, "closed")) return;
        // The store is still away. What lasts ends the watch, too.
        await delay(systemClock, retryMs, signal);
      }
    }
  };
  const watcher = client.watch({ prefix }, { ...options, onInterrupted: () => void ask() });
  try {
    yield* watcher.batches();
  } finally {
    ended.abort();
  }
  if (setBackTo !== undefined) throw new CompactedError(setBackTo);
}
