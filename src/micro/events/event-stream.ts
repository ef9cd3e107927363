// The events of a topic for one consumer, as values: read by a loop that acknowledges them, or given to a handler.

import { setMaxListeners } from "node:events";
import { callAbortController } from "../../base/async/call-signal.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import type { Logger } from "../../base/log/logger.ts";
import { Kind, OptionRules, withoutNullish } from "../../base/options/option-rules.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { checkHandler, tellOfFailure } from "../broker/handler-errors.ts";
import { readMessage, topicOf } from "../broker/typed-messages.ts";
import type { Topic } from "../contract/topic.ts";
import { untilSignal } from "../service/until-signal.ts";
import { Consumer, type ConsumerOptions, type Delivery } from "./consumer.ts";
import { DeliveryLoop, handling } from "./delivery-loop.ts";
import type { StartAt, Topics } from "./topics.ts";

export interface EventsDependencies {
  readonly topics: Topics;
  readonly clock?: Clock;
  readonly log?: Logger;
}

export interface ConsumeOptions extends ConsumerOptions {
  /** Consumers of one group share the events; the group goes on where it was. Default: this consumer gets all. */
  readonly group?: string;
  /** Where a new group, or a consumer without one, begins. Default "new". */
  readonly from?: StartAt;
  /** Ends the loop. */
  readonly signal?: AbortSignal;
}

export interface ConsumedEvent<Value> extends Delivery {
  readonly value: Value;
}

export type ConsumeHandler<Value> = (
  event: ConsumedEvent<Value>,
  context: { readonly signal: AbortSignal },
) => unknown;

export interface RunOptions {
  /** Stops it, as SIGTERM does. */
  readonly signal?: AbortSignal;
  /** How many handlers run side by side. Default 1. */
  readonly handlersMax?: number;
  /** How long handlers may go on at a stop. Default 5,000. */
  readonly drainMs?: number;
  /** Told when the handler throws. Default: logged, or a process warning. */
  readonly onError?: (error: unknown, event: Delivery) => void;
}

/** At a stop, for a consumer that is still being opened. */
const openingMs = 1_000;

const runRules = new OptionRules<RunOptions>("run", {
  signal: Kind.signal,
  handlersMax: Kind.count,
  drainMs: Kind.duration,
  onError: Kind.function,
});

/** Read it with one loop, or `run` it. Leaving the loop closes it. */
export class EventStream<Value> implements AsyncIterable<ConsumedEvent<Value>>, AsyncDisposable {
  /** Resolves when it is certain where it begins: what is published from then on will come. */
  readonly ready: Promise<void>;
  readonly #topic: string | Topic<Value>;
  readonly #opening: Promise<Consumer>;
  readonly #signal: AbortSignal | undefined;
  readonly #dependencies: EventsDependencies;
  readonly #hasAckWait: boolean;

  /** Once `run` was called: what stops it, and resolves when it has ended. */
  #stopRun: (() => Promise<void>) | undefined;
  readonly #onAbort = () => void this.close();

  /** @internal */
  constructor(
    topic: string | Topic<Value>,
    options: ConsumeOptions,
    dependencies: EventsDependencies,
  ) {
    this.#topic = topic;
    this.#dependencies = dependencies;
    this.#hasAckWait = options.ackWaitMs !== undefined;

    this.#opening = open(topicOf(topic).name, options, dependencies);
    this.ready = this.#opening.then(() => undefined);
    this.ready.catch(() => undefined); // Nobody has to wait for it.
    this.#signal = options.signal;
    if (this.#signal?.aborted) this.#onAbort();
    else this.#signal?.addEventListener("abort", this.#onAbort, { once: true });
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ConsumedEvent<Value>, void> {
    try {
      for (;;) {
        const event = await this.next();
        if (event === undefined) return;
        yield event;
      }
    } finally {
      await this.close();
    }
  }

  /** The next event; undefined when it is closed. */
  async next(): Promise<ConsumedEvent<Value> | undefined> {
    const consumer = await this.#opening;
    for (;;) {
      const delivery = await consumer.next();
      if (delivery === undefined) return undefined;
      const event = await this.#read(delivery);
      if (event !== undefined) return event;
    }
  }

  /**
   * Gives every event to `handler`, until SIGTERM, SIGINT, a signal of the options, or `close`. An event is acknowledged when
   * the handler resolves, and comes again later when it throws. At the end handlers get `drainMs`; then their signal aborts,
   * and their events go to others of the group.
   */
  async run(handler: ConsumeHandler<Value>, options: RunOptions = {}): Promise<void> {
    checkHandler(topicOf(this.#topic).name, handler);
    runRules.check(options);
    if (this.#stopRun !== undefined)
      throw new TypeError("This consumer has been run: make a new one");
    const stop = new AbortController();
    const ending = untilSignal(stop.signal, options.signal);
    const running = this.#runUntil(ending, handler, options).finally(() => stop.abort());
    this.#stopRun = () => {
      stop.abort();
      // A handler that waited for the end would wait for itself.
      return handling.getStore() === this ? Promise.resolve() : running;
    };
    await running;
  }

  /** What is not acknowledged comes again to others of the group at once. After `run` it waits for the handlers. */
  close(): Promise<void> {
    this.#signal?.removeEventListener("abort", this.#onAbort);
    return markHandled(this.#stopRun?.() ?? this.#closeConsumer());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Of one that could not be opened, `ready`, `next` and `run` tell. */
  async #closeConsumer(): Promise<void> {
    const consumer = await this.#opening.catch(() => undefined);
    await consumer?.close();
  }

  async #runUntil(
    ending: Promise<unknown>,
    handler: ConsumeHandler<Value>,
    options: RunOptions,
  ): Promise<void> {
    const { handlersMax = 1, drainMs = 5_000 } = withoutNullish(options);
    const { clock = systemClock, log } = this.#dependencies;
    await using consumer = await Promise.race([this.#opening, ending.then(() => undefined)]);
    if (consumer === undefined) {
      // A store that does not answer holds up no stop.
      await waitAtMost(clock, openingMs, this.#closeConsumer());
      return;
    }
    // A handler that runs is at work, however long it takes.
    if (!this.#hasAckWait) consumer.waitWithoutLimit();
    const late = callAbortController();
    setMaxListeners(0, late.signal);
    const handle = async (delivery: Delivery) => {
      const event = await this.#read(delivery);
      if (event === undefined) return;
      await handling.run(this, handler, event, { signal: late.signal });
      if (!late.signal.aborted) await event.ack();
    };
    const onError = (error: unknown, delivery: Delivery) =>
      tellOfFailure(error, delivery, options, log);
    const loop = new DeliveryLoop(consumer, { handlersMax, handle, onError }, this.#dependencies);
    const failure = await Promise.race([ending.then(() => undefined), loop.ended]);
    await waitAtMost(clock, drainMs, loop.stop());
    late.abort();
    this.#signal?.removeEventListener("abort", this.#onAbort);
    if (failure !== undefined) throw failure;
  }

  /** Undefined when it was no valid event, and is a dead letter now. */
  async #read(delivery: Delivery): Promise<ConsumedEvent<Value> | undefined> {
    try {
      return { ...delivery, value: await readMessage(this.#topic, delivery) };
    } catch (error) {
      await delivery.reject(error);
      return undefined;
    }
  }
}

async function open(
  topic: string,
  options: ConsumeOptions,
  dependencies: EventsDependencies,
): Promise<Consumer> {
  const { from = "new", group } = options;
  const shared = group === undefined ? {} : { group };
  const reader = await dependencies.topics.open(topic, { ...shared, from });
  return new Consumer({ topic, ...shared, reader }, options, dependencies);
}
