// Hashes of a store's history, taken a little at a time, so that the member serves between.

import { HashWalk, type KeyValueHash } from "../../mvcc/history-hash.ts";
import type { HashFailure, Store } from "../../mvcc/store.ts";

/** As Store.hashKv: exact at its revision, whatever is written meanwhile. Rejects with the signal's reason. */
export async function hashKvInTurns(
  store: Pick<Store, "hashWalk" | "hold">,
  revision: number,
  signal?: AbortSignal,
): Promise<KeyValueHash | HashFailure> {
  const walk = store.hashWalk(revision);
  if (!(walk instanceof HashWalk)) return walk;
  while (walk.step()) {
    const { revisionToHold } = walk;
    const release = revisionToHold === undefined ? undefined : store.hold(revisionToHold);
    await new Promise<void>((resolve) => setImmediate(resolve));
    release?.();
    signal?.throwIfAborted();
  }
  return walk.result as KeyValueHash;
}
