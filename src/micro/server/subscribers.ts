// A server's broker subscriptions. Messages pass through the same middleware as calls.

import type { Logger } from "../../base/log/logger.ts";
import { hint, Kind } from "../../base/options/option-rules.ts";
import type { Broker, BrokerEvent, Subscription } from "../broker/broker.ts";
import { checkHandler } from "../broker/handler-errors.ts";
import { readMessage, requireBroker } from "../broker/typed-messages.ts";
import { type Call, runWithin } from "../call/call.ts";
import { type Middleware, runMiddleware } from "../call/middleware.ts";
import { ComponentRules } from "../component-rules.ts";
import type { Topic } from "../contract/contract.ts";
import type { SubscriberOptions } from "./server.ts";

interface Subscriber {
  readonly topic: Topic;
  readonly handler: (value: never, call: Call) => unknown;
  readonly options: SubscriberOptions;
}

const rules = new ComponentRules<SubscriberOptions>(
  "a service's subscribe",
  { queue: Kind.any, handlersMax: Kind.number },
  { group: hint("use queue, or each subscriber gets every message") },
);

export class Subscribers {
  readonly #broker: Broker | undefined;
  readonly #middleware: readonly Middleware[];
  readonly #log: Logger | undefined;
  readonly #wanted: Subscriber[] = [];
  #subscriptions: Subscription[] = [];
  #stopping = new AbortController();

  constructor(broker: Broker | undefined, middleware: readonly Middleware[], log?: Logger) {
    this.#broker = broker;
    this.#middleware = middleware;
    this.#log = log;
  }

  add(subscriber: Subscriber): void {
    checkHandler(subscriber.topic.name, subscriber.handler);
    this.#wanted.push({ ...subscriber, options: rules.read(subscriber.options) });
  }

  /** Subscribes to all topics. If one subscription fails, closes the others and rejects. */
  async start(): Promise<void> {
    const log = this.#log;
    this.#stopping = new AbortController();
    try {
      for (const subscriber of this.#wanted) {
        const { name } = subscriber.topic;
        const subscription = await requireBroker(this.#broker, name).subscribe(
          name,
          (event) => this.#deliver(subscriber, event),
          {
            ...subscriber.options,
            // Without a logger, the broker reports the error itself.
            ...(log && {
              onError: (error) => log.error("a subscriber failed", { topic: name, error }),
            }),
          },
        );
        this.#subscriptions.push(subscription);
      }
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /** Closes the subscriptions and waits for the running handlers. */
  async stop(): Promise<void> {
    const subscriptions = this.#subscriptions;
    this.#subscriptions = [];
    await Promise.all(subscriptions.map((subscription) => subscription.close()));
  }

  /** Aborts the signal of the running handlers. */
  abort(): void {
    this.#stopping.abort();
  }

  async #deliver({ topic, handler }: Subscriber, event: BrokerEvent): Promise<void> {
    const call: Call = {
      side: "subscriber",
      service: event.topic,
      endpoint: "",
      kind: "unary",
      request: await readMessage(topic, event),
      headers: { ...event.headers },
      replyHeaders: {},
      signal: this.#stopping.signal,
      timeLeftMs: () => Number.POSITIVE_INFINITY,
      peer: "",
    };
    const last = async () => handler(call.request as never, call);
    await runWithin(call, () => runMiddleware(this.#middleware, call, last));
  }
}
