// A broker built on stored topics. A subscription is a consumer that feeds a handler, and a queue
// group is a consumer group. Unacknowledged messages are redelivered. A slow subscriber's backlog
// stays in the topic, not in the subscriber's memory.

import { markHandled } from "../../base/async/mark-handled.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { hint, Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { ComponentRules } from "../component-rules.ts";
import {
  Consumer,
  type ConsumerOptions,
  type Delivery,
  type EventsDependencies,
} from "../topics/consumer.ts";
import { DeliveryLoop, handling } from "../topics/delivery-loop.ts";
import type {
  Broker,
  BrokerEvent,
  BrokerMessage,
  SubscribeOptions,
  Subscription,
} from "./broker.ts";
import { checkHandler, reportHandlerError } from "./handler-errors.ts";

/** Handles one message of a subscription. Unless `manualAck` is set, returning acknowledges it. */
export type EventHandler = (event: BrokerEvent) => void | Promise<void>;

/**
 * The base class of `MemoryBroker` and `PortalBroker`. It stores messages in topics and redelivers
 * unacknowledged ones.
 */
export class TopicBroker implements Broker {
  readonly name: string;
  readonly #options: ConsumerOptions;
  readonly #dependencies: EventsDependencies;
  readonly #subscriptions = new Set<TopicSubscription>();
  #isClosed = false;

  /** @internal */
  constructor(options: ConsumerOptions, dependencies: EventsDependencies) {
    this.#options = options;
    const { topics, clock = systemClock, log } = dependencies;
    this.#dependencies = { topics, clock, ...(log && { log: log.named("broker") }) };
    this.name = dependencies.topics.name;
  }

  publish(topic: string, message: BrokerMessage): Promise<void> {
    return this.#isClosed ? rejectClosed(`publish to ${topic}`) : this.#publish(topic, message);
  }

  async #publish(topic: string, message: BrokerMessage): Promise<void> {
    await this.#dependencies.topics.publish(topic, message);
  }

  subscribe(
    topic: string,
    handler: EventHandler,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    if (this.#isClosed) return rejectClosed(`subscribe to ${topic}`);
    return this.#subscribe(topic, handler, options);
  }

  async #subscribe(
    topic: string,
    handler: EventHandler,
    rawOptions: SubscribeOptions,
  ): Promise<Subscription> {
    checkHandler(topic, handler);
    const options = subscribeRules.read(rawOptions);
    const group = options.queue === undefined ? {} : { group: options.queue };
    const reader = await this.#dependencies.topics.open(topic, { ...group, from: "new" });
    // With automatic acknowledgement, a message is not redelivered while its handler is still
    // running.
    const ackWaitMs = options.manualAck ? this.#options.ackWaitMs : Number.POSITIVE_INFINITY;
    const consumer = new Consumer(
      { topic, ...group, reader },
      { ...this.#options, ...(ackWaitMs !== undefined && { ackWaitMs }) },
      this.#dependencies,
    );
    const subscription = new TopicSubscription(consumer, handler, options, {
      ...this.#dependencies,
      onClosed: () => this.#subscriptions.delete(subscription),
    });
    this.#subscriptions.add(subscription);
    if (this.#isClosed) await subscription.close();
    return subscription;
  }

  /** Closes this broker's subscriptions. The topics stay open. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#subscriptions].map((subscription) => subscription.close()));
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

class TopicSubscription implements Subscription {
  readonly topic: string;
  readonly #consumer: Consumer;
  readonly #log: Logger;
  readonly #onClosed: () => void;
  readonly #loop: DeliveryLoop;
  #closing: Promise<void> | undefined;

  constructor(
    consumer: Consumer,
    handler: EventHandler,
    options: SubscribeOptions,
    dependencies: EventsDependencies & { readonly onClosed: () => void },
  ) {
    this.topic = consumer.topic;
    this.#consumer = consumer;
    this.#log = dependencies.log ?? silentLogger;
    this.#onClosed = dependencies.onClosed;
    const handle = async (delivery: Delivery) => {
      await handling.run(this, handler, eventOf(delivery));
      if (!options.manualAck) await delivery.ack();
    };
    const onError = (error: unknown, delivery: Delivery) =>
      reportHandlerError(error, eventOf(delivery), options, dependencies.log);
    const { handlersMax = 1 } = options;
    this.#loop = new DeliveryLoop(consumer, { handlersMax, handle, onError }, dependencies);
  }

  /**
   * Resolves immediately when called from one of its own handlers, because waiting for that handler
   * would deadlock.
   */
  close(): Promise<void> {
    this.#closing ??= markHandled(this.#close());
    if (handling.getStore() !== this) return this.#closing;
    this.#closing.catch((error: unknown) =>
      this.#log.warn("cannot close the subscription", { error }),
    );
    return Promise.resolve();
  }

  async #close(): Promise<void> {
    await this.#loop.stop();
    await this.#consumer.close();
    this.#onClosed();
  }
}

function eventOf({ topic, id, attempt, headers, body, ack }: Delivery): BrokerEvent {
  return { topic, id, attempt, headers, body, ack: async () => void (await ack()) };
}

/**
 * Rejects with CANCELLED. The promise is marked as handled, so a late publish that is not awaited
 * does not crash the process.
 */
export function rejectClosed(action: string): Promise<never> {
  const error = new StatusError(Status.CANCELLED, `Cannot ${action}: the broker is closed`);
  return markHandled(Promise.reject(error));
}

/**
 * Validates subscription options. Ignoring a misnamed `queue` option would deliver every message to
 * every subscriber.
 */
export const subscribeRules = new ComponentRules<SubscribeOptions>(
  "subscribe",
  { queue: Kind.any, manualAck: Kind.any, handlersMax: Kind.number, onError: Kind.function },
  { group: hint("use queue, or each subscriber gets every message") },
);
