// Feeds a consumer's messages to a handler, with bounded concurrency and a separate async context
// for each message. Store failures are retried. The loop ends when it is stopped or the store's
// client is closed.

import { AsyncLocalStorage } from "node:async_hooks";
import { inOwnContext } from "../../base/async/call-context.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { hasReason } from "../../client/index.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { detached } from "../call/call.ts";
import type { CommonOptions } from "../component-rules.ts";
import type { Consumer, Delivery } from "./consumer.ts";

export interface DeliveryLoopOptions {
  readonly handlersMax: number;
  /**
   * Handles and acknowledges a message. If it rejects, `onError` is called and the message is
   * redelivered.
   */
  readonly handle: (delivery: Delivery) => Promise<void>;
  readonly onError: (error: unknown, delivery: Delivery) => void;
}

const retryMs = 1_000;

/**
 * Identifies the subscription or stream whose handler is running. All loops share one instance,
 * because each AsyncLocalStorage permanently slows down every promise in the process.
 */
export const handling = new AsyncLocalStorage<object>();

export class DeliveryLoop {
  /**
   * Resolves when the loop stops taking messages. The value is the error that stopped it, if any.
   */
  readonly ended: Promise<unknown>;
  readonly #consumer: Consumer;
  readonly #options: DeliveryLoopOptions;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #stopped = new AbortController();
  #running = 0;
  readonly #handled = new Wakeup();

  constructor(
    consumer: Consumer,
    options: DeliveryLoopOptions,
    { clock = systemClock, log = warningLog(clock, "warn") }: CommonOptions,
  ) {
    this.#consumer = consumer;
    this.#options = options;
    this.#clock = clock;
    this.#log = log;
    // The loop must not inherit the deadline of the call that subscribed.
    this.ended = detached(() => this.#run());
  }

  /**
   * Stops the loop and waits for the running handlers. The consumer stays open. Call this only
   * once.
   */
  async stop(): Promise<void> {
    this.#consumer.stop();
    this.#stopped.abort();
    await this.ended;
    while (this.#running > 0) await this.#handled.wait();
  }

  async #run(): Promise<unknown> {
    const { topic } = this.#consumer;
    for (;;) {
      try {
        const delivery = await this.#consumer.next();
        if (delivery === undefined) return undefined;
        void inOwnContext(this.#handle, this, delivery);
        if (this.#running >= this.#options.handlersMax) await this.#handled.wait();
      } catch (error) {
        if (hasReason(error, "closed")) {
          this.#log.error("ending the subscription because the client is closed", { topic });
          return error;
        }
        this.#log.warn("cannot read the next message, trying again", { error, topic });
        await delay(this.#clock, retryMs, this.#stopped.signal);
      }
    }
  }

  async #handle(delivery: Delivery): Promise<void> {
    this.#running++;
    try {
      await this.#options.handle(delivery);
    } catch (error) {
      this.#options.onError(error, delivery);
      const { topic, id } = delivery;
      await delivery.retry(error).catch((failure: unknown) => {
        this.#log.warn("cannot release a message for redelivery", { error: failure, topic, id });
      });
    }
    this.#running--;
    this.#handled.wake();
  }
}
