// Streams the changes of a key or prefix to one browser tab. Values are truncated to a preview, and
// the page fetches the full value when the user opens the key.

import { type Client, isCompacted, type KeySelector, type WatchEvent } from "../../client/index.ts";
import type { ChangesEvent, WatchedChange } from "../api.ts";
import { keyText } from "../key-text.ts";
import type { EventStream } from "./event-stream.ts";
import { toRequestError } from "./request-error.ts";
import { valueView } from "./values.ts";

const maxPreviewBytes = 512;
/** Maximum number of changes in one event. A larger batch is split. */
const maxChanges = 500;

export async function watchKeys(
  client: Client,
  selector: KeySelector,
  startRevision: number | undefined,
  stream: EventStream,
): Promise<void> {
  const { closed: signal } = stream;
  let from = startRevision;
  while (!signal.aborted) {
    const watcher = client.watch(selector, {
      signal,
      bufferedEventsMax: 2 * maxChanges,
      ...(from !== undefined && { startRevision: from }),
    });
    try {
      for await (const { events, revision } of watcher.batches()) {
        for (let index = 0; index < events.length; index += maxChanges) {
          const changes = events.slice(index, index + maxChanges).map(watchedChange);
          await stream.send("changes", { revision, changes } satisfies ChangesEvent);
        }
      }
    } catch (error) {
      if (signal.aborted) return;
      const { reply } = toRequestError(error);
      await stream.send("problem", reply);
      if (!isCompacted(error)) return;
      // The watch has fallen behind a compaction, so resume from the current revision.
      from = undefined;
    }
  }
}

function watchedChange({ type, kv, revision }: WatchEvent): WatchedChange {
  return {
    type,
    key: keyText(kv.key),
    modRevision: revision,
    version: kv.version,
    ...(type === "put" && { value: valueView(kv.value, maxPreviewBytes) }),
  };
}
