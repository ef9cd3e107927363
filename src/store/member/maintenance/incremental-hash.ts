// Hashes the store's history in small steps, so that the member keeps serving in between.

import { HashWalk } from "../../mvcc/hash/hash-walk.ts";
import type { HashFailure, HashSource, KeyValueHash } from "../../mvcc/hash/history-hash.ts";
import type { Store } from "../../mvcc/store.ts";

/**
 * Computes the same hash as `Store.hashKv`. Concurrent writes do not affect the result. Rejects
 * with the signal's reason if it is aborted.
 */
export async function hashKvIncrementally(
  store: Pick<Store, "hashWalk" | "hold" | "prefetcher">,
  revision: number,
  signal?: AbortSignal,
  source?: HashSource,
): Promise<KeyValueHash | HashFailure> {
  const stall = store.prefetcher.whenResponsive();
  if (stall) await stall;
  const walk = store.hashWalk(revision, source);
  if (!(walk instanceof HashWalk)) return walk;
  while (walk.step()) {
    const { revisionToHold } = walk;
    const release = revisionToHold === undefined ? undefined : store.hold(revisionToHold);
    await new Promise<void>((resolve) => setImmediate(resolve));
    await store.prefetcher.whenResponsive();
    release?.();
    signal?.throwIfAborted();
  }
  return walk.result as KeyValueHash;
}
