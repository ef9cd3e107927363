// What a key held before: its versions back to its creation, one read each; and what was before that, or of a key that
// is deleted, by a watch that begins in the past. All of it only as far back as the store remembers.

import { type Client, CompactedError, isCompacted } from "../../client/index.ts";
import type { HistoryEntry, HistoryView } from "../api.ts";
import { keyText } from "../key-text.ts";
import { keyVersion } from "./values.ts";

const PAGE = 20;
/** Of each version; the whole value is read when it is opened. */
const valueBytes = 16 * 1024;
const askAgainMs = 100;

/** The versions of the life that the key had at revision `before` - 1 (now, when it is 0), newest first. */
export async function readVersions(
  client: Client,
  key: Uint8Array,
  before: number,
): Promise<HistoryView> {
  const entries: HistoryEntry[] = [];
  let revision = before === 0 ? 0 : before - 1;
  while (entries.length < PAGE) {
    let kv: Awaited<ReturnType<Client["get"]>>;
    try {
      kv = await client.get(key, revision === 0 ? {} : { revision });
    } catch (error) {
      if (!isCompacted(error)) throw error;
      return { key: keyText(key), entries, compacted: true };
    }
    if (!kv) return { key: keyText(key), entries, compacted: false };
    entries.push({ type: "put", ...keyVersion(kv, valueBytes) });
    if (kv.version === 1) return { key: keyText(key), entries, compacted: false };
    revision = kv.modRevision - 1;
  }
  return { key: keyText(key), entries, before: revision + 1, compacted: false };
}

/** The last changes of a key before revision `before` (0: until now), newest first, deletions among them. */
export async function readEarlier(
  client: Client,
  key: Uint8Array,
  before: number,
  signal: AbortSignal,
): Promise<HistoryView> {
  const until = before > 0 ? before - 1 : (await client.kv.count(key)).revision;
  let startRevision = 1;
  for (;;) {
    try {
      const entries = await replay(client, key, { startRevision, until, signal });
      return { key: keyText(key), entries: entries.reverse(), compacted: startRevision > 1 };
    } catch (error) {
      if (!(error instanceof CompactedError) || error.compactRevision < startRevision) throw error;
      // Watches can begin at the compacted revision itself, reads not.
      startRevision = error.compactRevision;
      if (startRevision > until) return { key: keyText(key), entries: [], compacted: true };
    }
  }
}

interface ReplayOptions {
  readonly startRevision: number;
  readonly until: number;
  readonly signal: AbortSignal;
}

async function replay(client: Client, key: Uint8Array, options: ReplayOptions) {
  const { until, signal, startRevision } = options;
  let entries: HistoryEntry[] = [];
  const watcher = client.watch(key, { startRevision, progressNotify: true, signal });
  // Answered only once the watch has come to the present.
  const asking = setInterval(() => client.requestWatchProgress(), askAgainMs);
  try {
    for await (const batch of watcher.batches()) {
      for (const event of batch.events) {
        if (event.revision > until) return entries;
        entries.push(
          event.type === "put"
            ? { type: "put", ...keyVersion(event.kv, valueBytes) }
            : { type: "delete", modRevision: event.revision },
        );
      }
      if (entries.length > PAGE) entries = entries.slice(-PAGE);
      if (batch.revision >= until) return entries;
    }
    return entries;
  } finally {
    clearInterval(asking);
  }
}
