// Copies the keys under a prefix to another cluster, and then every change. Unlike a migration, a
// mirror does not copy leases and leaves other keys at the destination alone.

import { batchesOf } from "../../base/collections/batches.ts";
import { concatBytes } from "../../client/bytes.ts";
import type { Client } from "../../client/client.ts";
import { type Change, ChangeWriter, changeLimits, changeOf } from "./change-writer.ts";
import { maxBatchesAhead, readInBatches } from "./read-in-batches.ts";
import { iterateOnSide, type RetryOptions, retryTransient } from "./retry-transient.ts";

export interface MirrorOptions {
  readonly prefix: Uint8Array;
  /** Replaces `prefix` at the destination. */
  readonly destinationPrefix: Uint8Array;
  /** A revision above 1 skips the initial copy, and mirrors the changes from that revision on. */
  readonly startRevision: number;
  readonly maxTxnOperations: number;
}

export interface MirrorDependencies extends Required<RetryOptions> {
  readonly source: Client;
  readonly destination: Client;
  readonly onCopied: (changes: number) => void;
}

/** Runs until the signal aborts, and may reject then. Rejects with a SideError on a permanent failure. */
export async function mirror(
  options: MirrorOptions,
  dependencies: MirrorDependencies,
): Promise<void> {
  const { prefix, destinationPrefix } = options;
  const { source, destination, signal, onCopied, onUnavailable } = dependencies;
  const limits = { ...changeLimits, maxItems: options.maxTxnOperations };
  const moved = (key: Uint8Array) => concatBytes(destinationPrefix, key.subarray(prefix.length));
  const writer = new ChangeWriter(destination, destinationPrefix);
  let { startRevision } = options;

  async function send(changes: Iterable<Change> | AsyncIterable<Change>): Promise<void> {
    for await (const batch of batchesOf(changes, limits)) {
      await retryTransient(() => writer.commit(batch), dependencies);
      onCopied(batch.length);
    }
  }

  /** Also sets `startRevision` to the revision after the one that it has read. */
  async function* existingKeys(): AsyncGenerator<Change, void> {
    let revision = 0;
    for await (const page of iterateOnSide("source", source.kv.pages({ prefix }))) {
      revision ||= page.revision;
      for (const { key, value } of page.kvs)
        yield { kind: "put", key: moved(key), value, lease: 0n };
      signal.throwIfAborted();
    }
    startRevision = revision + 1;
  }

  if (startRevision <= 1) await retryTransient(() => send(existingKeys()), dependencies);
  let isInterrupted = false;
  const onInterrupted = (error: unknown) => {
    if (!isInterrupted) onUnavailable("source", error as Error);
    isInterrupted = true;
  };
  const watcher = source.watch({ prefix }, { startRevision, signal, onInterrupted });
  const batches = iterateOnSide("source", watcher.batches());
  for await (const some of readInBatches(batches, maxBatchesAhead)) {
    const events = some.flatMap((batch) => batch.events);
    await send(events.map((event) => changeOf(event, moved(event.kv.key))));
    isInterrupted = false;
  }
}
