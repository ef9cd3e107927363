// Buffers the messages that this process's HttpBroker subscribers have received but not yet
// handled.
//
// Each subscriber's buffer is bounded. When it is full, the message is rejected so that the sender
// tries another member of the queue group. If the subscriber has no queue group, the loss is
// reported in this process. A message whose handler fails is forwarded to another member of the
// group, or retried locally if there is none.

import type { Logger } from "../../base/log/logger.ts";
import { RateLimitedLogger } from "../../base/log/rate-limited-logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { ConsumerOptions } from "../topics/consumer.ts";
import { MemoryTopics } from "../topics/memory-topics.ts";
import { decodeMessage } from "../topics/topics.ts";
import type { CallHandler, CallHead, Reply } from "../transport/transport.ts";
import type { BrokerEvent, SubscribeOptions } from "./broker.ts";
import { type DirectMessage, type DirectSender, directService } from "./direct-sender.ts";
import { reportHandlerError } from "./handler-errors.ts";
import { type EventHandler, TopicBroker } from "./topic-broker.ts";

export interface DirectInboxDependencies {
  readonly sender: DirectSender;
  readonly clock: Clock;
  readonly log: Logger | undefined;
}

export interface DirectSubscription {
  /**
   * Waits for the running handlers, then forwards the buffered messages to other members of the
   * queue group.
   */
  close(): Promise<void>;
}

interface SubscriptionTarget {
  readonly id: string;
  readonly topic: string;
}

/** Maximum number of buffered messages per subscriber. */
const maxWaiting = 1_000;
const maxWaitingBytes = 32 * 1024 * 1024;
/** The header that links an entry in a subscription's local topic to the buffered message. */
const keyHeader = "key";
const emptyReply: Reply = { headers: {}, body: new Uint8Array(0) };

export class DirectInbox implements CallHandler {
  readonly #sender: DirectSender;
  readonly #maxAttempts: number;
  readonly #log: Logger | undefined;
  readonly #lossReports: RateLimitedLogger;
  readonly #subscribers = new Map<string, Subscriber>();
  /** Holds one local topic per subscription, named after the subscription's id. */
  readonly #topics = new MemoryTopics({ messagesMax: maxWaiting });
  readonly #local: TopicBroker;

  constructor(options: ConsumerOptions, { sender, clock, log }: DirectInboxDependencies) {
    this.#sender = sender;
    this.#maxAttempts = options.attemptsMax ?? 10;
    this.#log = log;
    this.#lossReports = new RateLimitedLogger({ periodMs: 1_000 }, clock);
    this.#local = new TopicBroker(options, {
      topics: this.#topics,
      clock,
      ...(log && { log }),
    });
  }

  async add(
    target: SubscriptionTarget,
    handler: EventHandler,
    options: SubscribeOptions,
  ): Promise<DirectSubscription> {
    const { queue, manualAck: _, ...rest } = options;
    const subscriber = new Subscriber(target, queue, this.#topics);
    const local = { ...rest, onError: () => {} }; // `#handle` reports errors itself.
    const subscription = await this.#local.subscribe(
      target.id,
      (event) => this.#handle(subscriber, handler, options, event),
      local,
    );
    this.#subscribers.set(target.id, subscriber);
    return {
      close: async () => {
        this.#subscribers.delete(target.id);
        await subscription.close();
        // Remove the entries of handled messages, because only an empty topic can be freed.
        const kept = await this.#topics.read(target.id, { from: "beginning", limit: maxWaiting });
        await this.#topics.remove(
          target.id,
          kept.map(({ id }) => id),
        );

        let lost = 0;
        for (const message of subscriber.waiting()) {
          if (queue === undefined || !(await this.#forward(target, queue, message))) lost++;
        }
        const reason =
          queue === undefined
            ? "the subscription was closed before they were handled"
            : `no other subscriber of queue ${queue} accepted the buffered messages`;
        if (lost > 0) this.#reportLoss(target.topic, reason, lost);
      },
    };
  }

  kindOf(service: string, endpoint: string): "unary" | undefined {
    return service === directService && this.#subscribers.has(endpoint) ? "unary" : undefined;
  }

  async call({ endpoint, headers }: CallHead, body: Uint8Array): Promise<Reply> {
    const message = decodeMessage(body);
    const subscriber = this.#subscribers.get(endpoint);
    if (message === undefined || subscriber === undefined) {
      throw new StatusError(
        Status.INVALID_ARGUMENT,
        "The message is malformed or its subscriber is unknown",
      );
    }
    const id = headers["message-id"] ?? "";
    const attempt = Number(headers["message-attempt"]) || 1;
    const refusal = await subscriber.receive({ ...message, id, attempt });
    if (refusal === undefined) return emptyReply;
    // With a queue group nothing is lost: another member takes the message, or the publish fails.
    if (subscriber.queue === undefined) this.#reportLoss(subscriber.target.topic, refusal);
    throw new StatusError(Status.RESOURCE_EXHAUSTED, refusal);
  }

  async open(): Promise<void> {
    throw new StatusError(Status.UNIMPLEMENTED, "The broker does not support streaming calls");
  }

  /** Thousands of messages may be lost, so each report has the count since the previous one. */
  #reportLoss(topic: string, reason: string, messages = 1): void {
    this.#lossReports.log((suppressed) => {
      const count = suppressed + messages;
      if (this.#log) this.#log.warn("messages were lost", { topic, count, reason });
      else process.emitWarning(`Lost ${count} message(s) of topic ${topic}: ${reason}`);
    }, messages);
  }

  async #handle(
    subscriber: Subscriber,
    handler: EventHandler,
    options: SubscribeOptions,
    event: BrokerEvent,
  ): Promise<void> {
    const key = event.headers[keyHeader] as string;
    const message = subscriber.begin(key);
    if (message === undefined) return;
    const { topic } = subscriber.target;
    const { id } = message;
    // Copy the message so that the handler's changes are not forwarded to other members of the
    // queue group.
    const headers = { ...message.headers };
    const body = new Uint8Array(message.body);
    const attempt = message.attempt + event.attempt - 1;
    // This broker does not store messages, so `ack` does nothing.
    const delivered: BrokerEvent = { topic, id, attempt, headers, body, ack: async () => {} };
    try {
      await handler(delivered);
      subscriber.forget(key);
    } catch (error) {
      reportHandlerError(error, delivered, options, this.#log);
      const next = { ...message, attempt: attempt + 1 };
      const { queue } = options;
      const isLast = attempt >= this.#maxAttempts;
      const isForwarded =
        !isLast && queue !== undefined && (await this.#forward(subscriber.target, queue, next));
      if (isLast || isForwarded) subscriber.forget(key);
      else subscriber.end(key);
      if (!isForwarded) throw error; // Rethrowing makes the local broker retry the message.
    }
  }

  async #forward(
    { id, topic }: SubscriptionTarget,
    queue: string,
    message: DirectMessage,
  ): Promise<boolean> {
    try {
      return await this.#sender.forward(topic, queue, id, message);
    } catch (error) {
      this.#log?.warn("cannot look up the other subscribers of the queue", { topic, queue, error });
      return false;
    }
  }
}

class Subscriber {
  readonly target: SubscriptionTarget;
  readonly queue: string | undefined;
  readonly #topics: MemoryTopics;
  readonly #messages = new Map<string, DirectMessage>();
  readonly #running = new Set<string>();
  #bytes = 0;

  constructor(target: SubscriptionTarget, queue: string | undefined, topics: MemoryTopics) {
    this.target = target;
    this.queue = queue;
    this.#topics = topics;
  }

  /** Returns the buffered messages that no handler is processing. */
  waiting(): readonly DirectMessage[] {
    return [...this.#messages].flatMap(([key, message]) => (this.#running.has(key) ? [] : message));
  }

  begin(key: string): DirectMessage | undefined {
    this.#running.add(key);
    return this.#messages.get(key);
  }

  end(key: string): void {
    this.#running.delete(key);
  }

  /** Buffers a message. If the buffer is full, resolves to the reason for rejecting it. */
  async receive(message: DirectMessage): Promise<string | undefined> {
    // The key includes the attempt, because another member may forward the message back while it is
    // still buffered here.
    const key = `${message.id}/${message.attempt}`;
    if (this.#messages.has(key)) return undefined;
    const bytes = this.#bytes + message.body.length;
    if (this.#messages.size >= maxWaiting || bytes > maxWaitingBytes) {
      return `The subscriber has ${this.#messages.size} messages waiting: publish more slowly, or share the load with a queue`;
    }
    this.#bytes = bytes;
    this.#messages.set(key, message);
    const target = { headers: { [keyHeader]: key }, body: new Uint8Array(0) };
    await this.#topics.publish(this.target.id, target);
    return undefined;
  }

  forget(key: string): void {
    this.#running.delete(key);
    this.#bytes -= this.#messages.get(key)?.body.length ?? 0;
    this.#messages.delete(key);
  }
}
