// Reads the history of a key, back to the last compaction. Versions since the key's creation are
// fetched with one read each. Earlier versions, and those of a deleted key, are replayed by a watch
// that starts at a past revision.

import { type Client, CompactedError, isCompacted } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { Secrets } from "../../operations/key-files/secret-keys.ts";
import type { HistoryEntry, HistoryView } from "../api.ts";
import { keyVersion } from "./values.ts";

const pageSize = 20;
/** Maximum number of bytes returned for each version's value. */
const maxPreviewBytes = 16 * 1024;
const progressIntervalMs = 100;

/**
 * Returns a page of versions, newest first, from revision `before` - 1 back to the key's creation.
 * If `before` is 0, starts at the current revision.
 */
export async function readVersions(
  client: Client,
  key: Uint8Array,
  before: number,
  secrets: Secrets,
): Promise<HistoryView> {
  const entries: HistoryEntry[] = [];
  let revision = before === 0 ? 0 : before - 1;
  while (entries.length < pageSize) {
    let kv: Awaited<ReturnType<Client["get"]>>;
    try {
      kv = await client.get(key, revision === 0 ? {} : { revision });
    } catch (error) {
      if (!isCompacted(error)) throw error;
      return { key: keyText(key), entries, compacted: true };
    }
    if (!kv) return { key: keyText(key), entries, compacted: false };
    entries.push({ type: "put", ...keyVersion(kv, secrets, maxPreviewBytes) });
    if (kv.version === 1) return { key: keyText(key), entries, compacted: false };
    revision = kv.modRevision - 1;
  }
  return { key: keyText(key), entries, before: revision + 1, compacted: false };
}

/**
 * Returns the latest changes to a key before revision `before`, newest first and including
 * deletions. If `before` is 0, starts at the current revision.
 */
export async function readEarlier(
  client: Client,
  key: Uint8Array,
  before: number,
  secrets: Secrets,
  signal: AbortSignal,
): Promise<HistoryView> {
  const until = before > 0 ? before - 1 : (await client.kv.count(key)).revision;
  let startRevision = 1;
  for (;;) {
    try {
      const found = await replay(client, key, { startRevision, until, secrets, signal });
      const entries = found.slice(-pageSize).reverse();
      const view = { key: keyText(key), entries };
      if (found.length <= pageSize) return { ...view, compacted: startRevision > 1 };
      return { ...view, before: entries.at(-1)!.modRevision, compacted: false };
    } catch (error) {
      if (!(error instanceof CompactedError) || error.compactRevision < startRevision) throw error;
      // Retry from the compaction revision, the oldest at which a watch can start.
      startRevision = error.compactRevision;
      if (startRevision > until) return { key: keyText(key), entries: [], compacted: true };
    }
  }
}

interface ReplayOptions {
  readonly startRevision: number;
  readonly until: number;
  readonly secrets: Secrets;
  readonly signal: AbortSignal;
}

async function replay(client: Client, key: Uint8Array, options: ReplayOptions) {
  const { until, secrets, signal, startRevision } = options;
  let entries: HistoryEntry[] = [];
  const watcher = client.watch(key, { startRevision, progressNotify: true, signal });
  // Keep requesting progress, because the server responds only once the watch has caught up.
  const progressTimer = setInterval(() => client.requestWatchProgress(), progressIntervalMs);
  try {
    for await (const batch of watcher.batches()) {
      for (const event of batch.events) {
        if (event.revision > until) return entries;
        entries.push(
          event.type === "put"
            ? { type: "put", ...keyVersion(event.kv, secrets, maxPreviewBytes) }
            : { type: "delete", modRevision: event.revision },
        );
      }
      // One entry beyond the page shows that there is a further page.
      entries = entries.slice(-pageSize - 1);
      if (batch.revision >= until) return entries;
    }
    return entries;
  } finally {
    clearInterval(progressTimer);
  }
}
