// Durable events for services. Published values are stored in a topic, and any number of groups
// consume and acknowledge them, immediately or later. Topics can be stored in memory, Portal or
// etcd.

import { isBytes } from "../../base/encoding/to-bytes.ts";
import { insteadOf, Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { topicOf, writeMessage } from "../broker/typed-messages.ts";
import { bytesCodec } from "../codec/codec.ts";
import { ComponentRules, commonKinds } from "../component-rules.ts";
import type { Topic } from "../contract/contract.ts";
import { consumerKinds, type EventsDependencies } from "../topics/consumer.ts";
import { replayDeadLetters } from "../topics/dead-letters.ts";
import { checkName, deadLetterTopic, type StartAt, type StoredMessage } from "../topics/topics.ts";
import { headerEntries } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";
import { type ConsumeOptions, EventStream } from "./event-stream.ts";

const consumeRules = new ComponentRules<ConsumeOptions>(
  "consume",
  {
    group: Kind.any,
    from: Kind.any,
    signal: Kind.signal,
    ...consumerKinds,
  },
  {
    queue: insteadOf("group"),
    groupId: insteadOf("group"),
    fromBeginning: insteadOf("from", 'use from: "beginning"'),
  },
);

const rules = new ComponentRules<EventsDependencies>("Events", {
  topics: Kind.object,
  ...commonKinds,
});

/**
 * Publishes and consumes durable events.
 *
 * ```ts
 * const events = new Events({ topics: new PortalTopics(client) });
 * await events.publish("orders", { id: 1 });
 * for await (const event of events.consume<Order>("orders", { group: "billing", from: "beginning" })) {
 *   await bill(event.value);
 *   await event.ack();
 * }
 * ```
 */
export class Events {
  readonly #dependencies: EventsDependencies;

  constructor(dependencies: EventsDependencies) {
    if (typeof dependencies?.topics?.publish !== "function") {
      const text = "Cannot create Events without topics: pass { topics: new PortalTopics(client) }";
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    this.#dependencies = rules.read(dependencies);
  }

  /**
   * Publishes a value and resolves to the event's id once it is stored. Bytes are sent unchanged,
   * as are strings with a non-JSON "content-type" header. Other values are encoded as JSON.
   */
  async publish<Value>(
    topic: string | Topic<Value>,
    value: Value,
    headers: Headers = {},
  ): Promise<string> {
    const contentType = isBytes(value) ? "application/octet-stream" : "application/json";
    const all = {
      "content-type": contentType,
      ...Object.fromEntries(headerEntries(headers ?? {})),
    };
    const message = isBytes(value)
      ? { headers: all, body: bytesCodec.encode(value) }
      : writeMessage(value, all);
    return this.#dependencies.topics.publish(topicOf(topic).name, message);
  }

  /**
   * Starts consuming a topic. An event that violates the topic's schema becomes a dead letter
   * instead of being delivered.
   */
  consume<Value = unknown>(
    topic: string | Topic<Value>,
    options: ConsumeOptions = {},
  ): EventStream<Value> {
    return new EventStream(topic, consumeRules.read(options), this.#dependencies);
  }

  /**
   * Returns stored events, oldest first, without affecting any consumer. By default, it returns the
   * first 100.
   */
  read(
    topic: string | Topic,
    from: StartAt = "beginning",
    limit = 100,
  ): Promise<readonly StoredMessage[]> {
    return this.#dependencies.topics.read(topicOf(topic).name, { from, limit });
  }

  /**
   * Returns a group's dead letters, oldest first. The `dead-letter-error` header holds the reason.
   * `limit` defaults to 100.
   */
  async deadLetters(
    topic: string | Topic,
    group: string,
    limit = 100,
  ): Promise<readonly StoredMessage[]> {
    return this.read(deadLetterTopic(topicOf(topic).name, group), "beginning", limit);
  }

  /** Deletes the stored position of a group that is no longer used. */
  async forgetGroup(topic: string | Topic, group: string): Promise<void> {
    checkName("group", group);
    return this.#dependencies.topics.forgetGroup(topicOf(topic).name, group);
  }

  /** Redelivers a group's dead letters to that group. Resolves to the number replayed. */
  replayDeadLetters(topic: string | Topic, group: string): Promise<number> {
    return replayDeadLetters(this.#dependencies.topics, topicOf(topic).name, group);
  }
}
