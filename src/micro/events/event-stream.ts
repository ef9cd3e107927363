// One consumer's stream of decoded events. The application either iterates and acknowledges them,
// or passes a handler to `run`.

import { setMaxListeners } from "node:events";
import { callAbortController } from "../../base/async/call-signal.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { Kind, OptionRules, withoutNullish } from "../../base/options/option-rules.ts";
import { untilSignal } from "../../io/runtime/until-signal.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { checkHandler, reportHandlerError } from "../broker/handler-errors.ts";
import { readMessage, topicOf } from "../broker/typed-messages.ts";
import type { Topic } from "../contract/contract.ts";
import {
  Consumer,
  type ConsumerOptions,
  type Delivery,
  type EventsDependencies,
} from "../topics/consumer.ts";
import { DeliveryLoop, handling } from "../topics/delivery-loop.ts";
import type { StartAt } from "../topics/topics.ts";

/** The group, start position and redelivery settings of `Events.consume`. */
export interface ConsumeOptions extends ConsumerOptions {
  /**
   * The consumer group to join. Its members share the events, and it resumes from its last
   * position. Default: this consumer receives all events.
   */
  readonly group?: string;
  /** The start position of a new group, or of a consumer without a group. Default "new". */
  readonly from?: StartAt;
  /** Closes the stream when it aborts. */
  readonly signal?: AbortSignal;
}

/** A delivered event with its decoded value. */
export interface ConsumedEvent<Value> extends Delivery {
  /** The published value, checked against the topic's schema if it has one. */
  readonly value: Value;
}

/**
 * Handles one event for `EventStream.run`. Returning acknowledges it, and throwing causes a retry.
 */
export type ConsumeHandler<Value> = (
  event: ConsumedEvent<Value>,
  context: {
    /** Aborts if the handler is still running `drainMs` after the stream began to stop. */
    readonly signal: AbortSignal;
  },
) => unknown;

/** The concurrency, shutdown and error handling of `EventStream.run`. */
export interface RunOptions {
  /** Stops `run` when it aborts, as SIGTERM does. */
  readonly signal?: AbortSignal;
  /** Maximum number of concurrent handlers. Default 1. */
  readonly handlersMax?: number;
  /** How long to wait for running handlers when stopping, in milliseconds. Default 5,000. */
  readonly drainMs?: number;
  /**
   * Called when the handler throws. Default: the error is logged, or emitted as a process warning.
   */
  readonly onError?: (error: unknown, event: Delivery) => void;
}

/** How long a stop waits for a consumer that is still opening. */
const openingMs = 1_000;

const runRules = new OptionRules<RunOptions>("run", {
  signal: Kind.signal,
  handlersMax: Kind.count,
  drainMs: Kind.duration,
  onError: Kind.function,
});

/** A stream of events. Iterate over it once, or call `run`. Leaving the loop closes the stream. */
export class EventStream<Value> implements AsyncIterable<ConsumedEvent<Value>>, AsyncDisposable {
  /** Resolves when the start position is fixed. Every event published after that is delivered. */
  readonly ready: Promise<void>;
  readonly #topic: string | Topic<Value>;
  readonly #opening: Promise<Consumer>;
  readonly #signal: AbortSignal | undefined;
  readonly #dependencies: EventsDependencies;
  readonly #hasAckWait: boolean;

  /** Set by `run`. Stops it and resolves when it has finished. */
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
    this.ready.catch(() => undefined); // Awaiting `ready` is optional.
    this.#signal = options.signal;
    if (this.#signal?.aborted) this.#onAbort();
    else this.#signal?.addEventListener("abort", this.#onAbort, { once: true });
  }

  /** Yields events, which the loop must acknowledge. Leaving the loop closes the stream. */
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

  /** Waits for the next event. Resolves to undefined once the stream is closed. */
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
   * Passes each event to `handler` until SIGTERM, SIGINT, an abort signal or `close`. An event is
   * acknowledged when the handler resolves, and redelivered later if it throws. On stopping,
   * handlers have `drainMs` to finish. Their signal then aborts, and their events go to other
   * members of the group.
   */
  async run(handler: ConsumeHandler<Value>, options: RunOptions = {}): Promise<void> {
    checkHandler(topicOf(this.#topic).name, handler);
    runRules.check(options);
    if (this.#stopRun !== undefined)
      throw new TypeError("run() was already called on this consumer: create a new one");
    const stop = new AbortController();
    const stopRequested = untilSignal(stop.signal, options.signal);
    const running = this.#runUntil(stopRequested, handler, options).finally(() => stop.abort());
    this.#stopRun = () => {
      stop.abort();
      // A handler that closes its own stream would deadlock if it waited.
      return handling.getStore() === this ? Promise.resolve() : running;
    };
    await running;
  }

  /**
   * Closes the stream, first waiting for any handlers started by `run`. Unacknowledged events are
   * immediately redelivered to other members of the group.
   */
  close(): Promise<void> {
    this.#signal?.removeEventListener("abort", this.#onAbort);
    return markHandled(this.#stopRun?.() ?? this.#closeConsumer());
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Closes the consumer. A failure to open it is ignored here, because `ready`, `next` and `run`
   * report it.
   */
  async #closeConsumer(): Promise<void> {
    const consumer = await this.#opening.catch(() => undefined);
    await consumer?.close();
  }

  async #runUntil(
    stopRequested: Promise<unknown>,
    handler: ConsumeHandler<Value>,
    options: RunOptions,
  ): Promise<void> {
    const { handlersMax = 1, drainMs = 5_000 } = withoutNullish(options);
    const { clock = systemClock, log } = this.#dependencies;
    await using consumer = await Promise.race([this.#opening, stopRequested.then(() => undefined)]);
    if (consumer === undefined) {
      // An unresponsive store must not block the stop.
      await waitAtMost(clock, openingMs, this.#closeConsumer());
      return;
    }
    // By default, an event is not redelivered while its handler is still running.
    if (!this.#hasAckWait) consumer.disableAckTimeout();
    const drainTimeout = callAbortController();
    setMaxListeners(0, drainTimeout.signal);
    const handle = async (delivery: Delivery) => {
      const event = await this.#read(delivery);
      if (event === undefined) return;
      await handling.run(this, handler, event, { signal: drainTimeout.signal });
      if (!drainTimeout.signal.aborted) await event.ack();
    };
    const onError = (error: unknown, delivery: Delivery) =>
      reportHandlerError(error, delivery, options, log);
    const loop = new DeliveryLoop(consumer, { handlersMax, handle, onError }, this.#dependencies);
    const failure = await Promise.race([stopRequested.then(() => undefined), loop.ended]);
    await waitAtMost(clock, drainMs, loop.stop());
    drainTimeout.abort();
    this.#signal?.removeEventListener("abort", this.#onAbort);
    if (failure !== undefined) throw failure;
  }

  /** Decodes a delivery. An invalid event becomes a dead letter, and the result is undefined. */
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
