// Detects that a watched store has rolled back, because it was recreated or restored from a backup.
// Such a store treats a resumed watch as starting at a future revision, and delivers nothing until
// it reaches that revision again.

import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { CompactedError, hasReason } from "../errors.ts";
import type { KeyspaceClient } from "../keyspace-client.ts";
import type { WatchBatch } from "./watch-event.ts";
import type { WatchOptions } from "./watcher.ts";

const retryMs = 1_000;

/**
 * Yields the batches of a watch. Throws a `CompactedError` if the store has rolled back, in which
 * case the caller must read its keys again.
 */
export async function* watchUntilRollback(
  client: KeyspaceClient,
  prefix: string,
  options: Omit<WatchOptions, "onInterrupted">,
): AsyncGenerator<WatchBatch, void> {
  const ended = new AbortController();
  const { signal } = ended;
  let isChecking = false;
  let rolledBackTo: number | undefined;
  const checkRevision = async () => {
    if (isChecking) return;
    isChecking = true;
    while (isChecking && !signal.aborted) {
      const reached = watcher.nextRevision - 1;
      try {
        // Use a linearizable read, because the watch's own responses may come from a lagging
        // member.
        const { revision } = await client.kv.count(`${prefix}\0`, { signal });
        isChecking = false;
        if (revision >= reached) return;
        rolledBackTo = revision;
        watcher.cancel();
      } catch (error) {
        if (hasReason(error, "closed")) return;
        // The store is still unreachable. A permanent error also ends the watch, which stops this
        // loop.
        await delay(systemClock, retryMs, signal);
      }
    }
  };
  const watcher = client.watch(
    { prefix },
    { ...options, onInterrupted: () => void checkRevision() },
  );
  try {
    yield* watcher.batches();
  } finally {
    ended.abort();
  }
  if (rolledBackTo !== undefined) throw new CompactedError(rolledBackTo);
}
