// Topics stored in Portal or etcd. Each message is a key, publishing is a put, and readers use
// watches. `retention.ts` limits the age and number of messages, and `group-reader.ts` implements
// consumer groups.

import type { Logger } from "../../../base/log/logger.ts";
import { warningLog } from "../../../base/log/text-log.ts";
import { Kind } from "../../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../../base/options/ttl.ts";
import { KeptKeys, type KeyspaceClient } from "../../../client/index.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import {
  aboveZero,
  type CommonOptions,
  ComponentRules,
  commonKinds,
} from "../../component-rules.ts";
import { ignoreClosed } from "../../store/store-errors.ts";
import {
  checkMessage,
  checkName,
  checkStart,
  checkTopic,
  encodeMessage,
  type PublishOptions,
  type ReaderOptions,
  type ReadPageOptions,
  type StartAt,
  type StoredMessage,
  type TopicMessage,
  type TopicReader,
  type Topics,
} from "../topics.ts";
import { GroupReader, leaveTimeoutMs } from "./group-reader.ts";
import { LogReader, messageOf, readAfter } from "./log-reader.ts";
import { putMessage } from "./put-message.ts";
import { Retention } from "./retention.ts";
import { TopicKeys } from "./topic-keys.ts";

/** The key prefix, retention limits and reader lease of `PortalTopics`. */
export interface PortalTopicsOptions {
  /** The prefix of all keys. Default "/micro/topics/". */
  readonly prefix?: string;
  /** Maximum number of messages per topic. Default 10,000. */
  readonly messagesMax?: number;
  /** Maximum age of a message, in milliseconds. Default: one day. */
  readonly ageMsMax?: number;
  /**
   * The TTL of a reader's lease. A dead reader's messages are redelivered when it expires. Default
   * 10,000.
   */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

/** The client, clock and logger of `PortalTopics`. */
export interface PortalTopicsDependencies {
  /** The store's client. Closing the topics does not close it. */
  readonly client: KeyspaceClient;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of problems. By default, errors become process warnings. */
  readonly log?: Logger;
}

export const topicsKinds = {
  prefix: Kind.bytes,
  messagesMax: aboveZero,
  ageMsMax: aboveZero,
  ttlMs: Kind.timeout,
  ttlSeconds: Kind.number,
};

const rules = new ComponentRules<PortalTopicsOptions & CommonOptions>("PortalTopics", {
  ...topicsKinds,
  ...commonKinds,
});

/** Stores the messages of each topic in Portal or etcd. */
export class PortalTopics implements Topics {
  readonly name = "portal";
  readonly #dependencies: Required<PortalTopicsDependencies>;
  readonly #retention: Retention;
  readonly #kept: KeptKeys;

  constructor(
    client: KeyspaceClient,
    options?: PortalTopicsOptions & Omit<PortalTopicsDependencies, "client">,
  );
  /** @deprecated Use `new PortalTopics(client, options)`. */
  constructor(options: PortalTopicsOptions, dependencies: PortalTopicsDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("client", first, second);
    const { clock = systemClock, log = warningLog(clock) } = options;
    const client = options.client.namespace(options.prefix ?? "/micro/topics/");
    this.#dependencies = { client, clock, log };
    const { messagesMax = 10_000, ageMsMax = 24 * 60 * 60 * 1_000 } = options;
    this.#retention = new Retention(
      { messagesMax: Math.ceil(messagesMax), ageMsMax },
      this.#dependencies,
    );
    this.#kept = new KeptKeys(client, { ttlMs: 1_000 * leaseSecondsOf(options, 10), clock, log });
  }

  async publish(
    topic: string,
    message: TopicMessage,
    options: PublishOptions = {},
  ): Promise<string> {
    checkTopic(topic);
    const value = encodeMessage(checkMessage(topic, message));
    await this.#retention.beforePublishing(topic);
    const keys = new TopicKeys(topic);
    const key = keys.newMessage(this.#dependencies.clock.wallNow(), options.group);
    const id = key.slice(keys.log.length);
    await this.#retention.withLease((lease) =>
      putMessage(this.#dependencies.client, { key, marker: keys.resent(id), value, lease }),
    );
    return id;
  }

  async open(topic: string, { group, from }: ReaderOptions): Promise<TopicReader> {
    checkTopic(topic);
    const keys = new TopicKeys(topic);
    if (group === undefined)
      return new LogReader(keys, await this.#start(keys, from), this.#dependencies);
    checkName("group", group);
    const groupDependencies = { ...this.#dependencies, kept: this.#kept };
    return GroupReader.open(keys, group, () => this.#start(keys, from), groupDependencies);
  }

  async read(topic: string, { from, limit }: ReadPageOptions): Promise<readonly StoredMessage[]> {
    const keys = new TopicKeys(topic);
    const { kvs } = await readAfter(
      this.#dependencies.client,
      keys,
      await this.#start(keys, from),
      Math.max(1, limit),
    );
    return kvs.flatMap((kv) => messageOf(keys, kv) ?? []);
  }

  async remove(topic: string, ids: readonly string[]): Promise<void> {
    const keys = new TopicKeys(topic);
    for (const id of ids) {
      await this.#dependencies.client.delete(keys.message(id), { repeatable: true });
    }
  }

  async forgetGroup(topic: string, group: string): Promise<void> {
    const { prefix } = new TopicKeys(topic).group(group);
    await this.#dependencies.client.delete({ prefix });
  }

  async close(): Promise<void> {
    this.#retention.close();
    await waitAtMost(this.#dependencies.clock, leaveTimeoutMs, ignoreClosed(this.#kept.close()));
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Returns the revision after which reading starts. */
  async #start(keys: TopicKeys, from: StartAt): Promise<number> {
    const { client } = this.#dependencies;
    checkStart(from);
    if (from === "beginning") return 0;
    if (from === "new") return (await client.kv.count(keys.log)).revision;
    if (!(from instanceof Date)) {
      const found = await client.get(keys.message(from.after));
      // Retention deletes the oldest messages first, so if this one is gone, all remaining ones are
      // newer. The timestamp in its id is not used, because it comes from the publisher's clock.
      return found?.createRevision ?? 0;
    }
    // "0" is the character after "/", so this is the end of the prefix range.
    const range = { from: keys.since(from.getTime()), to: `${keys.log.slice(0, -1)}0` };
    const order = { sortBy: "createRevision", limit: 1, keysOnly: true } as const;
    const { kvs, revision } = await client.getAll(range, order);
    return kvs[0] ? kvs[0].createRevision - 1 : revision;
  }
}
