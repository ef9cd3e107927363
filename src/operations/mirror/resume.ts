// Lets an interrupted migration be repeated without --replace. Resuming overwrites the destination,
// so it needs evidence that no client has moved there: the cutover has not happened, and every
// value at the destination came from the source.

import { createHash } from "node:crypto";
import type { Client } from "../../client/client.ts";
import { CompactedError } from "../../client/errors.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import { differences, type Pair, pairsOf } from "./compare-stores.ts";

/**
 * The destination has this lease from before the first write until the cutover. A key would be
 * visible to applications and to the comparison. The ID spells "migrate".
 */
export const markerLease = { id: 0x6d696772617465n, ttlMs: 30 * 86_400_000, keepAlive: false };

/** With more outdated keys than this, the migration needs --replace. */
const maxOutdatedKeys = 1_000_000;

/** Resolves to false if the evidence is missing, also because the source has compacted it. */
export async function canResume(source: Client, destination: Client): Promise<boolean> {
  if ((await destination.leases.timeToLive(markerLease.id)).ttlMs <= 0) return false;
  const unexplained = new Set<string>();
  let end = 0;
  const current = pairsOf(source, (revision) => (end = revision));
  for await (const { change } of differences(pairsOf(destination), current)) {
    if (change.kind === "put") unexplained.add(hashOf(change));
    if (unexplained.size > maxOutdatedKeys) return false;
  }
  for (let startRevision = 2; unexplained.size > 0 && startRevision <= end; ) {
    // A watch would wait silently for a source that has stopped.
    const outage = new AbortController();
    const onInterrupted = (error: unknown) => outage.abort(error);
    const options = { startRevision, prevKv: true, signal: outage.signal, onInterrupted };
    try {
      for await (const { events, revision } of source.watch(allKeys, options).batches()) {
        for (const { previous } of events) if (previous) unexplained.delete(hashOf(previous));
        if (revision >= end) return unexplained.size === 0;
      }
      throw outage.signal.reason;
    } catch (error) {
      if (!(error instanceof CompactedError) || error.name === "RolledBackError") throw error;
      startRevision = error.compactRevision + 1;
    }
  }
  return unexplained.size === 0;
}

function hashOf({ key, value }: Pair): string {
  return createHash("sha256").update(`${key.length} `).update(key).update(value).digest("base64");
}
