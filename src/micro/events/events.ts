// Events for services: values that are published to a topic, kept there, and consumed with acknowledgement by any number
// of groups, now or later. The topics may be in memory, Portal or etcd.

import { isBytes } from "../../base/encoding/to-bytes.ts";
import { insteadOf } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { topicOf, writeMessage } from "../broker/typed-messages.ts";
import { bytesCodec } from "../codec/bytes-codec.ts";
import type { Topic } from "../contract/topic.ts";
import { PartRules, surroundings } from "../part-rules.ts";
import { headerEntries } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";
import { consumerKinds } from "./consumer.ts";
import { replayDeadLetters } from "./dead-letters.ts";
import { type ConsumeOptions, EventStream, type EventsDependencies } from "./event-stream.ts";
import type { StartAt, StoredMessage } from "./topics.ts";
import { checkName, deadLetterTopic } from "./topics.ts";

const consumeRules = new PartRules<ConsumeOptions>(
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
    fromBeginning: insteadOf("from", 'give from: "beginning"'),
  },
);

const rules = new PartRules<EventsDependencies>("Events", { topics: Kind.object, ...surroundings });

/**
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
      const text = "Cannot make Events without topics: give { topics: new PortalTopics(client) }";
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    this.#dependencies = rules.read(dependencies);
  }

  /** Bytes are sent as they are, and so is text under a "content-type" of its own; all else as JSON. Resolves to the event's id when it is kept. */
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

  /** What the topic's schema refuses is not given out: it goes to the dead letters. */
  consume<Value = unknown>(
    topic: string | Topic<Value>,
    options: ConsumeOptions = {},
  ): EventStream<Value> {
    return new EventStream(topic, consumeRules.read(options), this.#dependencies);
  }

  /** What is kept now, oldest first; changes nothing for those who consume. */
  read(
    topic: string | Topic,
    from: StartAt = "beginning",
    limit = 100,
  ): Promise<readonly StoredMessage[]> {
    return this.#dependencies.topics.read(topicOf(topic).name, { from, limit });
  }

  /** What a group has given up, oldest first. Their headers say why: `dead-letter-error`. */
  async deadLetters(
    topic: string | Topic,
    group: string,
    limit = 100,
  ): Promise<readonly StoredMessage[]> {
    return this.read(deadLetterTopic(topicOf(topic).name, group), "beginning", limit);
  }

  /** For a group that will not come again. */
  async forgetGroup(topic: string | Topic, group: string): Promise<void> {
    checkName("group", group);
    return this.#dependencies.topics.forgetGroup(topicOf(topic).name, group);
  }

  /** Gives its dead letters to a group again. Resolves to how many there were. */
  replayDeadLetters(topic: string | Topic, group: string): Promise<number> {
    return replayDeadLetters(this.#dependencies.topics, topicOf(topic).name, group);
  }
}
