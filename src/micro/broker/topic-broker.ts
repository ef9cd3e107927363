// A broker over kept topics: a subscription is a consumer whose messages go to a handler, a queue is a group. What is
// not acknowledged comes again, and what a slow subscriber has not read waits in the topic, not in memory of its own.

import { AsyncLocalStorage } from "node:async_hooks";
import { inOwnContext } from "../../base/call-context.ts";
import { type Logger, silentLogger } from "../../base/log.ts";
import { mayBeIgnored } from "../../base/may-be-ignored.ts";
import { hasReason } from "../../client/index.ts";
import { type Clock, systemClock } from "../../io/clock.ts";
import { delay } from "../../io/delay.ts";
import { detached } from "../call/call.ts";
import { Consumer, type ConsumerOptions, type Delivery } from "../events/consumer.ts";
import type { Topics } from "../events/topics.ts";
import type {
  Broker,
  BrokerEvent,
  BrokerMessage,
  SubscribeOptions,
  Subscription,
} from "./broker.ts";
import { checkHandler, tellOfFailure } from "./handler-errors.ts";
import { refuseLate } from "./late-calls.ts";

export interface TopicBrokerDependencies {
  readonly topics: Topics;
  readonly clock?: Clock;
  readonly log?: Logger;
}

export type EventHandler = (event: BrokerEvent) => void | Promise<void>;

const retryMs = 1_000;

/**
 * The subscription whose handler the running code belongs to. One for all of them: each makes every promise of the process slower, for
 * good.
 */
const handling = new AsyncLocalStorage<TopicSubscription>();

export class TopicBroker implements Broker {
  readonly name: string;
  readonly #topics: Topics;
  readonly #options: ConsumerOptions;
  readonly #clock: Clock;
  readonly #log: Logger | undefined;
  readonly #subscriptions = new Set<TopicSubscription>();
  #isClosed = false;

  constructor(options: ConsumerOptions, dependencies: TopicBrokerDependencies) {
    this.#options = options;
    this.#topics = dependencies.topics;
    this.#clock = dependencies.clock ?? systemClock;
    this.#log = dependencies.log?.named("broker");
    this.name = dependencies.topics.name;
  }

  publish(topic: string, message: BrokerMessage): Promise<void> {
    return this.#isClosed ? refuseLate(`publish to ${topic}`) : this.#publish(topic, message);
  }

  async #publish(topic: string, message: BrokerMessage): Promise<void> {
    await this.#topics.publish(topic, message);
  }

  subscribe(
    topic: string,
    handler: EventHandler,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    if (this.#isClosed) return refuseLate(`subscribe to ${topic}`);
    return this.#subscribe(topic, handler, options);
  }

  async #subscribe(
    topic: string,
    handler: EventHandler,
    options: SubscribeOptions,
  ): Promise<Subscription> {
    checkHandler(topic, handler);
    const group = options.queue === undefined ? {} : { group: options.queue };
    const reader = await this.#topics.open(topic, { ...group, from: "new" });
    const world = { clock: this.#clock, ...(this.#log && { log: this.#log }) };
    // A handler that runs is at work, however long it takes.
    const ackWaitMs = options.manualAck ? this.#options.ackWaitMs : Number.POSITIVE_INFINITY;
    const consumer = new Consumer(
      { topic, ...group, reader },
      { ...this.#options, ...(ackWaitMs !== undefined && { ackWaitMs }) },
      { topics: this.#topics, ...world },
    );
    const subscription = new TopicSubscription(consumer, handler, options, {
      ...world,
      onClosed: () => this.#subscriptions.delete(subscription),
    });
    this.#subscriptions.add(subscription);
    if (this.#isClosed) await subscription.close();
    return subscription;
  }

  /** Closes the subscriptions that were made through it. The topics stay open for others. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#subscriptions].map((subscription) => subscription.close()));
  }
}

class TopicSubscription implements Subscription {
  readonly topic: string;
  readonly #consumer: Consumer;
  readonly #handler: EventHandler;
  readonly #options: SubscribeOptions;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #givenLog: Logger | undefined;
  readonly #onClosed: () => void;
  readonly #closed = new AbortController();
  readonly #running = new Set<Promise<void>>();
  readonly #pump: Promise<void>;
  #closing: Promise<void> | undefined;

  constructor(
    consumer: Consumer,
    handler: EventHandler,
    options: SubscribeOptions,
    dependencies: { readonly clock: Clock; readonly log?: Logger; readonly onClosed: () => void },
  ) {
    this.topic = consumer.topic;
    this.#consumer = consumer;
    this.#handler = handler;
    this.#options = options;
    this.#clock = dependencies.clock;
    this.#log = dependencies.log ?? silentLogger;
    this.#givenLog = dependencies.log;
    this.#onClosed = dependencies.onClosed;
    // The call that subscribes ends, and its time with it.
    this.#pump = detached(() => this.#run());
  }

  /** From within a handler it resolves at once: that handler could not finish otherwise. */
  close(): Promise<void> {
    this.#closing ??= mayBeIgnored(this.#close());
    if (handling.getStore() !== this) return this.#closing;
    this.#closing.catch((error: unknown) => this.#log.warn("cannot close", { error }));
    return Promise.resolve();
  }

  async #close(): Promise<void> {
    this.#consumer.stop();
    this.#closed.abort();
    await this.#pump;
    await Promise.all(this.#running);
    await this.#consumer.close();
    this.#onClosed();
  }

  async #run(): Promise<void> {
    const { handlersMax = 1 } = this.#options;
    for await (const delivery of this.#deliveries()) {
      const handled = inOwnContext(this.#handle, this, delivery);
      this.#running.add(handled);
      void handled.then(() => this.#running.delete(handled));
      if (this.#running.size >= handlersMax) await Promise.race(this.#running);
    }
  }

  /** As the consumer gives them; goes on when it fails. */
  async *#deliveries(): AsyncGenerator<Delivery, void> {
    for (;;) {
      try {
        const delivery = await this.#consumer.next();
        if (delivery === undefined) return;
        yield delivery;
      } catch (error) {
        if (hasReason(error, "closed")) {
          this.#log.error("the client is closed, and the subscription ends", { topic: this.topic });
          return;
        }
        this.#log.warn("cannot read the next message, trying again", { error, topic: this.topic });
        await delay(this.#clock, retryMs, this.#closed.signal);
      }
    }
  }

  async #handle(delivery: Delivery): Promise<void> {
    const { topic, id, attempt, headers, body } = delivery;
    const ack = async () => void (await delivery.ack());
    const event: BrokerEvent = { topic, id, attempt, headers, body, ack };
    try {
      await handling.run(this, async () => this.#handler(event));
      if (!this.#options.manualAck) await delivery.ack();
    } catch (error) {
      tellOfFailure(error, event, this.#options, this.#givenLog);
      await delivery.retry(error).catch((failure: unknown) => {
        this.#log.warn("cannot give a message back", { error: failure, topic, id });
      });
    }
  }
}
