// Streams the changes of a key or prefix to one browser tab. Values are truncated to a preview, and
// the page fetches the full value when the user opens the key.

import { setTimeout } from "node:timers/promises";
import { latin1 } from "../../base/bytes.ts";
import { type Client, isCompacted, type KeySelector, type WatchEvent } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { Secrets } from "../../operations/key-files/secret-keys.ts";
import type { ChangesEvent, WatchedChange } from "../api.ts";
import { isSchedulerKey } from "../scheduler-keys.ts";
import type { EventStream } from "./event-stream.ts";
import { toRequestError } from "./request-error.ts";
import { shownValue } from "./values.ts";

const maxPreviewBytes = 512;
/** Maximum number of changes in one event. A larger batch is split. */
const maxChanges = 500;
/** Minimum interval between two lookups of the secrets, however fast changes arrive. */
const lookupIntervalMs = 200;

export interface WatchKeysOptions {
  readonly startRevision: number | undefined;
  /** Whether changes to the scheduler's own keys are only counted. */
  readonly hideScheduler: boolean;
  readonly readSecrets: () => Promise<Secrets>;
}

export async function watchKeys(
  client: Client,
  selector: KeySelector,
  options: WatchKeysOptions,
  stream: EventStream,
): Promise<void> {
  const { closed: signal } = stream;
  const secretsAt = throttledLookup(options.readSecrets);
  let from = options.startRevision;
  while (!signal.aborted) {
    const watcher = client.watch(selector, {
      signal,
      bufferedEventsMax: 2 * maxChanges,
      ...(from !== undefined && { startRevision: from }),
    });
    try {
      for await (const { events, revision } of watcher.batches()) {
        const shown = options.hideScheduler
          ? events.filter(({ kv }) => !isSchedulerKey(latin1(kv.key)))
          : events;
        const hidden = events.length - shown.length;
        if (hidden > 0) {
          await stream.send("changes", { revision, changes: [], hidden } satisfies ChangesEvent);
        }
        for (let index = 0; index < shown.length; index += maxChanges) {
          const secrets = await secretsAt(revision);
          const part = shown.slice(index, index + maxChanges);
          const changes = part.map((event) => watchedChange(event, secrets));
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

/**
 * Returns a function that resolves to secrets that are at least as recent as a revision. A key is
 * therefore masked even in the change that directly follows the creation of its worker.
 */
function throttledLookup(readSecrets: () => Promise<Secrets>) {
  let secrets: Secrets | undefined;
  let notBefore = 0;
  return async (revision: number): Promise<Secrets> => {
    if (secrets && secrets.revision >= revision) return secrets;
    await setTimeout(Math.max(0, notBefore - performance.now()));
    secrets = await readSecrets().catch((error: unknown) => {
      // A watch outlasts an outage of the store, so mask these changes instead of ending the stream.
      if (toRequestError(error).status === 503) return { revision, has: () => true };
      throw error;
    });
    notBefore = performance.now() + lookupIntervalMs;
    return secrets;
  };
}

function watchedChange({ type, kv, revision }: WatchEvent, secrets: Secrets): WatchedChange {
  return {
    type,
    key: keyText(kv.key),
    modRevision: revision,
    version: kv.version,
    ...(type === "put" && { value: shownValue(kv, maxPreviewBytes, secrets) }),
  };
}
