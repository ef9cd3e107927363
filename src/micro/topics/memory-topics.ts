// In-memory topics. Each topic retains its latest messages, limited by count, size and age, so a
// slow reader misses the oldest ones. Consumer groups keep their position for as long as the topic
// exists.

import { Wakeup } from "../../base/async/wakeup.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { aboveZero, type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import {
  checkMessage,
  checkName,
  checkStart,
  checkTopic,
  type PublishOptions,
  type ReaderOptions,
  type ReadPageOptions,
  type StartAt,
  type StoredMessage,
  type TakenMessage,
  type TopicMessage,
  type TopicReader,
  type Topics,
} from "./topics.ts";

/** The retention limits of `MemoryTopics`. A topic at its limit drops its oldest messages. */
export interface MemoryTopicsOptions {
  /** Maximum number of messages per topic. Default 10,000. */
  readonly messagesMax?: number;
  /** Maximum total size of a topic's messages. Default 16 MiB. */
  readonly bytesMax?: number;
  /** Maximum age of a message, in milliseconds. Default: one day. */
  readonly ageMsMax?: number;
  /** Maximum number of topics. Default 10,000. */
  readonly topicsMax?: number;
}

interface RetainedMessage extends StoredMessage {
  readonly sequence: number;
  /** The monotonic time when the message was stored, used to compute its age. */
  readonly keptAtMs: number;
  readonly group: string | undefined;
}

const rules = new ComponentRules<MemoryTopicsOptions & CommonOptions>("MemoryTopics", {
  messagesMax: aboveZero,
  bytesMax: aboveZero,
  ageMsMax: aboveZero,
  topicsMax: aboveZero,
  ...commonKinds,
});

/** Keeps the latest messages of each topic in the memory of one process. */
export class MemoryTopics implements Topics {
  readonly name = "memory";
  readonly #options: Required<MemoryTopicsOptions>;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #topics = new Map<string, MemoryTopic>();

  constructor(
    rawOptions: MemoryTopicsOptions & {
      /** A replacement for the system clock, intended for tests. */
      readonly clock?: Clock;
      /** Receives reports of problems. By default, errors become process warnings. */
      readonly log?: Logger;
    } = {},
    dependencies: {
      /** A replacement for the system clock, intended for tests. */
      readonly clock?: Clock;
      /** Receives reports of problems. By default, errors become process warnings. */
      readonly log?: Logger;
    } = {},
  ) {
    const options = rules.read(rawOptions);
    this.#options = {
      messagesMax: options.messagesMax ?? 10_000,
      bytesMax: options.bytesMax ?? 16 * 1024 * 1024,
      ageMsMax: options.ageMsMax ?? 24 * 60 * 60 * 1_000,
      topicsMax: options.topicsMax ?? 10_000,
    };
    this.#clock = options.clock ?? dependencies.clock ?? systemClock;
    this.#log = (options.log ?? dependencies.log ?? warningLog(this.#clock)).named("events");
  }

  async publish(
    topic: string,
    message: TopicMessage,
    options: PublishOptions = {},
  ): Promise<string> {
    checkTopic(topic);
    const checked = checkMessage(topic, message);
    return this.#topic(topic).publish(checked, options.group);
  }

  async open(topic: string, { group, from }: ReaderOptions): Promise<TopicReader> {
    if (group !== undefined) checkName("group", group);
    return new MemoryReader(this.#topic(topic).group(group, from));
  }

  async read(topic: string, { from, limit }: ReadPageOptions): Promise<readonly StoredMessage[]> {
    return (this.#topics.get(topic)?.read(from, limit) ?? []).map(copyOf);
  }

  async remove(topic: string, ids: readonly string[]): Promise<void> {
    this.#topics.get(topic)?.remove(ids);
  }

  async forgetGroup(topic: string, group: string): Promise<void> {
    this.#topics.get(topic)?.forgetGroup(group);
  }

  async close(): Promise<void> {}

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #topic(name: string): MemoryTopic {
    const found = this.#topics.get(name);
    if (found) return found;
    checkTopic(name);
    if (this.#topics.size >= this.#options.topicsMax) this.#dropIdle();
    const topic = new MemoryTopic(
      this.#options,
      this.#clock,
      this.#log.named("events", { topic: name }),
    );
    this.#topics.set(name, topic);
    return topic;
  }

  #dropIdle(): void {
    for (const [name, topic] of this.#topics) if (topic.isIdle) this.#topics.delete(name);
    if (this.#topics.size < this.#options.topicsMax) return;
    const text = `Cannot create another topic: all ${this.#topics.size} are in use. Use fewer, or raise topicsMax`;
    throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
  }
}

class MemoryTopic {
  readonly #options: Required<MemoryTopicsOptions>;
  readonly #clock: Clock;
  readonly #log: Logger;
  /** The messages by sequence number, oldest first. */
  readonly #messages = new Map<number, RetainedMessage>();
  readonly #groups = new Map<string, MemoryGroup>();
  /** Woken when a message is published or given back. */
  readonly #changed = new Wakeup();
  #bytes = 0;
  #last = 0;
  /** The sequence number of the last message dropped by a retention limit. */
  #trimmed = 0;

  constructor(options: Required<MemoryTopicsOptions>, clock: Clock, log: Logger) {
    this.#log = log;
    this.#options = options;
    this.#clock = clock;
  }

  get isIdle(): boolean {
    this.#trim();
    return this.#messages.size === 0 && this.#groups.size === 0 && !this.#changed.isAwaited;
  }

  publish({ headers, body }: TopicMessage, group: string | undefined): string {
    const sequence = ++this.#last;
    const id = String(sequence);
    // Store a copy, so that the caller can reuse its headers and body.
    const message = { headers: { ...headers }, body: new Uint8Array(body) };
    const publishedAtMs = this.#clock.wallNow();
    const keptAtMs = this.#clock.now();
    this.#messages.set(sequence, { ...message, id, publishedAtMs, sequence, keptAtMs, group });
    this.#bytes += body.length;
    this.#trim();
    this.wake();
    return id;
  }

  /**
   * Returns the named group, creating it if needed. Without a name, returns a new private group.
   */
  group(name: string | undefined, from: StartAt): MemoryGroup {
    const found = name === undefined ? undefined : this.#groups.get(name);
    if (found) return found;
    const group = new MemoryGroup(this, name, Math.max(this.#trimmed, this.#before(from)));
    if (name !== undefined) this.#groups.set(name, group);
    return group;
  }

  forgetGroup(name: string): void {
    this.#groups.delete(name);
  }

  read(from: StartAt, limit: number): RetainedMessage[] {
    this.#trim();
    const found: RetainedMessage[] = [];
    const before = this.#before(from);
    for (const message of this.#messages.values()) {
      if (found.length >= limit) break;
      if (message.sequence > before) found.push(message);
    }
    return found;
  }

  remove(ids: readonly string[]): void {
    for (const id of ids) this.#drop(this.#messages.get(Number(id)));
  }

  /**
   * Returns the position from which a reader at `sequence` continues. Logs an error if retention
   * dropped unread messages.
   */
  catchUp(sequence: number, group: string | undefined): number {
    this.#trim();
    const count = this.#trimmed - sequence;
    if (count <= 0) return sequence;
    this.#log.error("events were deleted before they were read; raise the limits of the topics", {
      group,
      count,
    });
    return this.#trimmed;
  }

  /** Returns the first retained message after `sequence` that `group` should receive. */
  after(sequence: number, group: string | undefined): RetainedMessage | undefined {
    const [first] = this.#messages.keys();
    for (let next = Math.max(sequence + 1, first ?? 0); next <= this.#last; next++) {
      const message = this.#messages.get(next);
      if (message && (message.group === undefined || message.group === group)) return message;
    }
    return undefined;
  }

  /** Resolves at the next change. Rejects when `signal` aborts. */
  async changed(signal: AbortSignal): Promise<void> {
    await this.#changed.waitAtMost(this.#clock, undefined, { signal });
    signal.throwIfAborted();
  }

  wake(): void {
    this.#changed.wake();
  }

  /** Returns the sequence number just before the start position. */
  #before(from: StartAt): number {
    checkStart(from);
    if (from === "new") return this.#last;
    if (from === "beginning") return 0;
    if (!(from instanceof Date)) return Number(from.after);
    for (const { sequence, publishedAtMs } of this.#messages.values()) {
      if (publishedAtMs >= from.getTime()) return sequence - 1;
    }
    return this.#last;
  }

  #trim(): void {
    const { messagesMax, bytesMax, ageMsMax } = this.#options;
    const oldestMs = this.#clock.now() - ageMsMax;
    for (const message of this.#messages.values()) {
      const fits = this.#messages.size <= messagesMax && this.#bytes <= bytesMax;
      if (fits && message.keptAtMs >= oldestMs) return;
      this.#trimmed = message.sequence;
      this.#drop(message);
    }
  }

  #drop(message: RetainedMessage | undefined): void {
    if (message && this.#messages.delete(message.sequence)) this.#bytes -= message.body.length;
  }
}

/** Copies a message, so that a reader cannot modify the stored one. */
function copyOf({ id, headers, body, publishedAtMs }: RetainedMessage): StoredMessage {
  return { id, headers: { ...headers }, body: new Uint8Array(body), publishedAtMs };
}

/** A consumer group's position and its messages awaiting redelivery. */
class MemoryGroup {
  readonly #topic: MemoryTopic;
  readonly #name: string | undefined;
  readonly #redeliveries: { readonly message: RetainedMessage; readonly attempt: number }[] = [];
  #position: number;

  constructor(topic: MemoryTopic, name: string | undefined, at: number) {
    this.#topic = topic;
    this.#name = name;
    this.#position = at;
  }

  async take(
    signal: AbortSignal,
  ): Promise<{ readonly message: RetainedMessage; readonly attempt: number }> {
    for (;;) {
      signal.throwIfAborted();
      const again = this.#redeliveries.shift();
      if (again) return { message: again.message, attempt: again.attempt + 1 };
      this.#position = this.#topic.catchUp(this.#position, this.#name);
      const message = this.#topic.after(this.#position, this.#name);
      if (message) {
        this.#position = message.sequence;
        return { message, attempt: 1 };
      }
      await this.#topic.changed(signal);
    }
  }

  giveBack(message: RetainedMessage, attempt: number): void {
    this.#redeliveries.push({ message, attempt });
    this.#topic.wake();
  }
}

class MemoryReader implements TopicReader {
  readonly #group: MemoryGroup;
  readonly #taken = new Set<TakenMessage>();

  constructor(group: MemoryGroup) {
    this.#group = group;
  }

  async take(signal: AbortSignal): Promise<TakenMessage> {
    const { message, attempt } = await this.#group.take(signal);
    const taken: TakenMessage = {
      message,
      attempt,
      settle: async () => this.#taken.delete(taken),
      giveBack: async () => {
        if (this.#taken.delete(taken)) this.#group.giveBack(message, attempt);
      },
    };
    this.#taken.add(taken);
    return taken;
  }

  async close(): Promise<void> {
    for (const taken of [...this.#taken]) await taken.giveBack();
  }
}
