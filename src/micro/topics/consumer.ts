// A consumer of a topic, which delivers messages and tracks their acknowledgements. An
// unacknowledged message is redelivered with exponential backoff. After too many attempts it moves
// to the group's dead-letter topic. `next` waits while `pendingMax` messages are unacknowledged.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { ProcessKeepAlive } from "../../io/runtime/process-keep-alive.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";
import { aboveZero, ComponentRules } from "../component-rules.ts";
import { deadLetter } from "./dead-letters.ts";
import type { StoredMessage, TakenMessage, TopicReader, Topics } from "./topics.ts";
import { isDeadLetterTopic } from "./topics.ts";

/** Controls the acknowledgement and redelivery of messages. */
export interface ConsumerOptions {
  /**
   * A message that is not acknowledged within this time is redelivered. With Infinity, it is
   * redelivered only if the consumer closes or its process exits. Default 30,000, or Infinity for
   * `EventStream.run`. A broker applies it only with `manualAck`.
   */
  readonly ackWaitMs?: number;
  /** Maximum number of deliveries before a message becomes a dead letter. Default 10. */
  readonly attemptsMax?: number;
  /**
   * The backoff before a failed message is redelivered. It doubles from `minMs` up to `maxMs`.
   * Default 200 to 60,000.
   */
  readonly retryDelay?: {
    /** The backoff after the first failure. Default 200. */
    readonly minMs: number;
    /** The limit up to which the backoff doubles. Default 60,000. */
    readonly maxMs: number;
  };
  /** Maximum number of delivered but unacknowledged messages. Default 100. */
  readonly pendingMax?: number;
}

/** The storage, clock and logger of `Events`. */
export interface EventsDependencies {
  /** Stores the events, such as a `PortalTopics` or a `MemoryTopics`. */
  readonly topics: Topics;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives the failures of handlers. By default, they become process warnings. */
  readonly log?: Logger;
}

/** A message delivered to a consumer. */
export interface Delivery extends StoredMessage {
  /** The topic to which the message was published. */
  readonly topic: string;
  /** The delivery attempt. It starts at 1 and increases with each redelivery. */
  readonly attempt: number;
  /**
   * Acknowledges the message. Resolves to false if it is too late, in which case the message is
   * redelivered.
   */
  ack(): Promise<boolean>;
  /**
   * Reports a failure, so that the message is redelivered after a backoff. After the last attempt,
   * `error` is stored with the dead letter.
   */
  retry(error?: unknown): Promise<void>;
  /**
   * Reports a permanent failure, which moves the message to the group's dead letters immediately.
   */
  reject(error: unknown): Promise<void>;
}

export const consumerKinds = {
  ackWaitMs: Kind.timeout,
  attemptsMax: Kind.number,
  retryDelay: Kind.either(Kind.object, Kind.duration),
  pendingMax: aboveZero,
};

const delayRules = new ComponentRules<{ minMs?: number; maxMs?: number }>("retryDelay", {
  minMs: Kind.timeout,
  maxMs: Kind.timeout,
});

export class Consumer implements AsyncDisposable {
  readonly topic: string;
  readonly #group: string | undefined;
  readonly #reader: TopicReader;
  readonly #topics: Topics;
  readonly #clock: Clock;
  readonly #log: Logger;
  #options: Required<ConsumerOptions>;
  readonly #stop = new AbortController();
  readonly #pending = new Map<TakenMessage, Timer>();
  readonly #processHold = new ProcessKeepAlive();
  readonly #capacityFreed = new Wakeup();
  readonly #nextQueue = new SerialQueue();
  #closing: Promise<void> | undefined;

  constructor(
    source: { readonly topic: string; readonly group?: string; readonly reader: TopicReader },
    options: ConsumerOptions,
    dependencies: EventsDependencies,
  ) {
    this.topic = source.topic;
    this.#group = source.group;
    this.#reader = source.reader;
    this.#topics = dependencies.topics;
    this.#clock = dependencies.clock ?? systemClock;
    this.#log = (dependencies.log ?? warningLog(this.#clock, "warn")).named("events", {
      topic: source.topic,
    });
    this.#options = {
      ackWaitMs: options.ackWaitMs ?? 30_000,
      attemptsMax: options.attemptsMax ?? 10,
      retryDelay: delaysOf(options.retryDelay ?? {}),
      pendingMax: options.pendingMax ?? 100,
    };
  }

  /** Waits for the next message. Resolves to undefined once the consumer is stopped. */
  next(): Promise<Delivery | undefined> {
    return this.#nextQueue.run(() => this.#next());
  }

  /** Disables the acknowledgement timeout for subsequent deliveries. */
  disableAckTimeout(): void {
    this.#options = { ...this.#options, ackWaitMs: Number.POSITIVE_INFINITY };
  }

  /** Stops delivering messages. Delivered messages can still be acknowledged until `close`. */
  stop(): void {
    this.#stop.abort();
    this.#capacityFreed.wake();
  }

  /**
   * Closes the consumer. Unacknowledged messages are immediately redelivered to other members of
   * the group.
   */
  close(): Promise<void> {
    this.#closing ??= markHandled(this.#close());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.stop();
    await this.#nextQueue.whenIdle();
    for (const timer of this.#pending.values()) timer.cancel();
    this.#pending.clear();
    await this.#reader.close();
  }

  async #next(): Promise<Delivery | undefined> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      if (this.#pending.size >= this.#options.pendingMax) {
        // No read is in flight during this wait, so nothing else keeps the process alive.
        await this.#processHold.during(this.#capacityFreed.wait());
        continue;
      }
      const taken = await this.#take(signal);
      // The last allowed attempt was never acknowledged. The message may be crashing its consumers,
      // so stop delivering it.
      if (taken && this.#isLast(taken.attempt - 1))
        await this.#deadLetter(taken, "never acknowledged");
      else if (taken) return this.#deliver(taken);
    }
    return undefined;
  }

  async #take(signal: AbortSignal): Promise<TakenMessage | undefined> {
    try {
      return await this.#reader.take(signal);
    } catch (error) {
      if (signal.aborted) return undefined;
      throw error;
    }
  }

  #deliver(taken: TakenMessage): Delivery {
    this.#hold(taken, this.#options.ackWaitMs, () => {
      this.#log.warn("a message was not acknowledged in time", { id: taken.message.id });
      void this.#redeliver(taken);
    });
    const { id, headers, body, publishedAtMs } = taken.message;
    // This consumer keeps the message during the backoff. An `ack` in a `finally` block must not
    // cancel the retry.
    let isRetried = false;
    return {
      topic: this.topic,
      id,
      // Deliver copies, so that changes by the handler do not affect redeliveries or other
      // consumers.
      headers: { ...headers },
      body: new Uint8Array(body),
      publishedAtMs,
      attempt: taken.attempt,
      // The caller need not await `ack`. If it fails, the message is simply redelivered.
      ack: () => (isRetried ? Promise.resolve(false) : markHandled(this.#ack(taken))),
      retry: async (error) => {
        isRetried = true;
        if (this.#release(taken)) await this.#retry(taken, error);
      },
      reject: async (error) => {
        if (this.#release(taken)) await this.#deadLetter(taken, error);
      },
    };
  }

  async #ack(taken: TakenMessage): Promise<boolean> {
    return this.#release(taken) && this.#settle(taken);
  }

  async #retry(taken: TakenMessage, error: unknown): Promise<void> {
    if (this.#isLast(taken.attempt)) return this.#deadLetter(taken, error);
    // Keep the claim during the backoff, so that no other consumer retries the message early.
    this.#hold(taken, this.#delayMs(taken.attempt), () => void this.#redeliver(taken));
  }

  #isLast(attempt: number): boolean {
    return attempt >= this.#options.attemptsMax && !isDeadLetterTopic(this.topic);
  }

  async #deadLetter(taken: TakenMessage, error: unknown): Promise<void> {
    this.#log.error("giving up on a message", {
      group: this.#group,
      id: taken.message.id,
      attempts: taken.attempt,
      error,
    });
    try {
      if (this.#group !== undefined) {
        const letter = deadLetter(this.topic, this.#group, taken, error);
        await this.#topics.publish(letter.topic, letter.message);
      }
      await taken.settle();
    } catch (failure) {
      this.#log.warn("cannot write a dead letter, trying again", { error: failure });
      this.#hold(taken, this.#options.retryDelay.maxMs, () => void this.#redeliver(taken));
    }
  }

  async #settle(taken: TakenMessage): Promise<boolean> {
    try {
      return await taken.settle();
    } catch (error) {
      this.#hold(taken, this.#delayMs(taken.attempt), () => void this.#redeliver(taken));
      throw error;
    }
  }

  async #redeliver(taken: TakenMessage): Promise<void> {
    if (!this.#release(taken)) return;
    try {
      await taken.giveBack();
    } catch (error) {
      this.#log.warn("cannot release a message for redelivery, trying again", { error });
      this.#hold(taken, this.#options.retryDelay.maxMs, () => void this.#redeliver(taken));
    }
  }

  #delayMs(attempt: number): number {
    const { minMs, maxMs } = this.#options.retryDelay;
    return backoffDelayMs({ initialMs: minMs, maxMs }, attempt - 1);
  }

  #hold(taken: TakenMessage, ms: number, then: () => void): void {
    if (this.#closing) return; // Closing the reader releases all messages.
    const isTimed = ms !== Number.POSITIVE_INFINITY;
    const timer = isTimed ? this.#clock.setTimer(ms, then, { unref: true }) : { cancel: () => {} };
    this.#pending.set(taken, timer);
  }

  /** Removes a message from the pending set. Returns false if it was no longer pending. */
  #release(taken: TakenMessage): boolean {
    const timer = this.#pending.get(taken);
    timer?.cancel();
    this.#pending.delete(taken);
    this.#capacityFreed.wake();
    return timer !== undefined;
  }
}

/** Normalizes `retryDelay`. JavaScript callers may pass only one bound, or one number for both. */
function delaysOf(retryDelay: number | { readonly minMs?: number; readonly maxMs?: number }) {
  if (typeof retryDelay === "number") return { minMs: retryDelay, maxMs: retryDelay };
  const { minMs = 200, maxMs = Math.max(minMs, 60_000) } = delayRules.read(retryDelay);
  return { minMs, maxMs };
}
