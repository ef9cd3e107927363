// Reads a topic in publish order, first by paging through the stored messages and then with a
// watch. After an outage or a compaction, it resumes from its last position.

import { Backoff } from "../../../base/async/backoff.ts";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import type { KeyspaceClient, KeyValue } from "../../../client/index.ts";
import { isCompacted, RolledBackError } from "../../../client/index.ts";
import { PageSize } from "../../../client/kv/page-size.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { isPermanent } from "../../store/store-errors.ts";
import {
  decodeMessage,
  type StoredMessage,
  type TakenMessage,
  type TopicReader,
} from "../topics.ts";
import { isFor, type TopicKeys, timeOf } from "./topic-keys.ts";

export interface LogDependencies {
  readonly client: KeyspaceClient;
  readonly clock: Clock;
  readonly log?: Logger;
}

/** Kept small because messages can be large. */
const maxBufferedEvents = 64;

/** Reads up to `limit` messages created after `revision`, in order. */
export function readAfter(
  client: KeyspaceClient,
  keys: TopicKeys,
  revision: number,
  limit: number,
) {
  const order = { sortBy: "createRevision", order: "ascending" } as const;
  const options = { ...order, minCreateRevision: revision + 1, limit };
  return client.getAll({ prefix: keys.log }, options);
}

/** Decodes a stored message. Returns undefined if it is malformed or addressed to another group. */
export function messageOf(
  keys: TopicKeys,
  kv: KeyValue,
  group?: string,
): StoredMessage | undefined {
  const id = kv.keyText.slice(keys.log.length);
  const message = isFor(id, group) ? decodeMessage(kv.value) : undefined;
  return message && { ...message, id, publishedAtMs: timeOf(id) };
}

/**
 * Yields the messages after revision `position.at`, and advances that position. Ends when `signal`
 * aborts. Throws only permanent errors.
 */
async function* follow(
  keys: TopicKeys,
  position: { at: number },
  signal: AbortSignal,
  { client, clock, log = silentLogger }: LogDependencies,
): AsyncGenerator<StoredMessage, void> {
  const backoff = new Backoff({ initialMs: 50, maxMs: 5_000, jitter: "half" });
  const size = new PageSize();
  // After a rollback there is no way to know which messages are new.
  const startOver = () => {
    log.error("the store was rolled back: reading the topic from the beginning", {
      keys: keys.log,
    });
    position.at = 0;
  };
  while (!signal.aborted) {
    try {
      const page = await readAfter(client, keys, position.at, size.limit);
      if (page.revision < position.at) {
        startOver();
        continue;
      }
      for (const kv of page.kvs) {
        position.at = kv.createRevision;
        const message = messageOf(keys, kv);
        if (message) yield message;
      }
      backoff.reset();
      if (page.more) {
        size.adjust(page.kvs);
        continue;
      }
      position.at = Math.max(position.at, page.revision);
      const options = { startRevision: position.at + 1, ignore: "deletes", signal } as const;
      const after = { header: page.header, kv: page.kvs.at(-1) };
      const watcher = client.watch(
        { prefix: keys.log },
        { ...options, after, bufferedEventsMax: maxBufferedEvents },
      );
      for await (const { events } of watcher.batches()) {
        for (const { kv } of events) {
          position.at = kv.modRevision;
          // A higher version is a rewrite of the same message, such as a retried publish.
          const message = kv.version === 1 ? messageOf(keys, kv) : undefined;
          if (message) yield message;
        }
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof RolledBackError) startOver();
      if (isPermanent(error)) throw error;
      if (isCompacted(error)) continue;
      log.warn("cannot read the topic, trying again", { error });
      await delay(clock, backoff.nextDelayMs(), signal);
    }
  }
}

/** A reader without a group. It keeps messages that await redelivery in memory. */
export class LogReader implements TopicReader {
  readonly #follow: () => AsyncGenerator<StoredMessage, void>;
  readonly #stop = new AbortController();
  readonly #redeliveries: { readonly message: StoredMessage; readonly attempt: number }[] = [];
  #messages: AsyncGenerator<StoredMessage, void>;
  #next: Promise<IteratorResult<StoredMessage, void>> | undefined;
  #wake: (() => void) | undefined;

  constructor(keys: TopicKeys, from: number, dependencies: LogDependencies) {
    const position = { at: from };
    this.#follow = () => follow(keys, position, this.#stop.signal, dependencies);
    this.#messages = this.#follow();
  }

  async take(signal: AbortSignal): Promise<TakenMessage> {
    for (;;) {
      signal.throwIfAborted();
      const again = this.#redeliveries.shift();
      if (again) return this.#taken(again.message, again.attempt + 1);
      const woken = new Promise<undefined>((resolve) => {
        this.#wake = () => resolve(undefined);
      });
      const onAbort = () => this.#wake?.();
      signal.addEventListener("abort", onAbort, { once: true });
      this.#next ??= this.#messages.next();
      try {
        const next = await Promise.race([this.#next, woken]);
        if (next === undefined) continue;
        this.#next = undefined;
        if (next.value) return this.#taken(next.value, 1);
        throw new Error("the reader is closed");
      } catch (error) {
        this.#next = undefined;
        // Start over, so that a later call can succeed once the cause is fixed.
        this.#messages = this.#follow();
        throw error;
      } finally {
        signal.removeEventListener("abort", onAbort);
      }
    }
  }

  async close(): Promise<void> {
    this.#stop.abort();
    // The pending read has no consumer any more, so ignore its failure.
    this.#next?.catch(() => undefined);
    await this.#messages.return();
  }

  #taken(message: StoredMessage, attempt: number): TakenMessage {
    return {
      message,
      attempt,
      settle: async () => true,
      giveBack: async () => {
        this.#redeliveries.push({ message, attempt });
        this.#wake?.();
      },
    };
  }
}
