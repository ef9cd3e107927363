// Gives what a consumer delivers to a handler, so many at a time and each in a context of its own, until it is stopped.
// A store that fails is asked again; only a client that is closed ends the loop early.

import { AsyncLocalStorage } from "node:async_hooks";
import { inOwnContext } from "../../base/async/call-context.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { hasReason } from "../../client/index.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { detached } from "../call/call.ts";
import type { Consumer, Delivery } from "./consumer.ts";

export interface DeliveryLoopOptions {
  readonly handlersMax: number;
  /** Acknowledges what is done. When it rejects, `onError` is told and the message comes again. */
  readonly handle: (delivery: Delivery) => Promise<void>;
  readonly onError: (error: unknown, delivery: Delivery) => void;
}

const retryMs = 1_000;

/**
 * The subscription or stream whose handler the running code belongs to. One for all of them: each makes every promise of the process
 * slower, for good.
 */
export const handling = new AsyncLocalStorage<object>();

export class DeliveryLoop {
  /** Resolves when no more messages are taken: to the failure, if one is the reason. */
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
    {
      clock = systemClock,
      log = warningLog(clock, "warn"),
    }: { readonly clock?: Clock; readonly log?: Logger },
  ) {
    this.#consumer = consumer;
    this.#options = options;
    this.#clock = clock;
    this.#log = log;
    // The call that subscribes ends, and its time with it.
    this.ended = detached(() => this.#run());
  }

  /** Resolves when the handlers that run have finished; the consumer stays open. To be called once. */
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
          this.#log.error("the client is closed, and the subscription ends", { topic });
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
        this.#log.warn("cannot give a message back", { error: failure, topic, id });
      });
    }
    this.#running--;
    this.#handled.wake();
  }
}
