// A queue of messages between a call and the single async iterator that consumes them. When the
// queue exceeds its limits it pauses its source, and it resumes the source once the reader has
// caught up.

import { markHandled } from "../../base/async/mark-handled.ts";

export interface QueueSource {
  pause(): void;
  resume(): void;
  /** Called when the reader stops iterating before the end of the stream. */
  onAbandoned(): void;
}

const maxItems = 16;
const maxBytes = 65_536;

/** A pending `next()` call, as a node of a linked list. */
interface Waiter<Message> {
  promise: Promise<IteratorResult<Message, undefined>> | undefined;
  readonly resolve: (result: IteratorResult<Message, undefined>) => void;
  readonly reject: (error: unknown) => void;
  next: Waiter<Message> | undefined;
}

export class MessageQueue<Message> implements AsyncIterableIterator<Message, undefined> {
  /** True once the reader has seen the end of the stream or has stopped iterating. */
  isExhausted = false;
  readonly #source: QueueSource;
  readonly #items: { readonly message: Message; readonly bytes: number }[] = [];
  #bytes = 0;
  #first: Waiter<Message> | undefined;
  #last: Waiter<Message> | undefined;
  /**
   * The executor for the promises of `next()`. It is shared to avoid allocating a closure per
   * message.
   */
  readonly #addWaiter = (
    resolve: Waiter<Message>["resolve"],
    reject: Waiter<Message>["reject"],
  ) => {
    const waiter = { promise: undefined, resolve, reject, next: undefined };
    if (this.#last === undefined) this.#first = waiter;
    else this.#last.next = waiter;
    this.#last = waiter;
  };
  #ended = false;
  #error: unknown;
  #paused = false;

  constructor(source: QueueSource) {
    this.#source = source;
  }

  push(message: Message, bytes: number): void {
    if (this.#ended) return;
    const waiter = this.#takeWaiter();
    if (waiter !== undefined) {
      waiter.resolve({ done: false, value: message });
      return;
    }
    this.#items.push({ message, bytes });
    this.#bytes += bytes;
    if (!this.#paused && (this.#items.length >= maxItems || this.#bytes >= maxBytes)) {
      this.#paused = true;
      this.#source.pause();
    }
  }

  /** Ends the stream. If `error` is given, the reader receives it after the queued messages. */
  finish(error?: unknown): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#error = error;
    this.#settleAll();
  }

  next(): Promise<IteratorResult<Message, undefined>> {
    const item = this.#items.shift();
    if (item !== undefined) {
      this.#bytes -= item.bytes;
      if (this.#paused && this.#items.length <= maxItems / 4 && this.#bytes <= maxBytes / 4) {
        this.#paused = false;
        this.#source.resume();
      }
      return Promise.resolve({ done: false, value: item.message });
    }
    const promise = new Promise(this.#addWaiter);
    (this.#last as Waiter<Message>).promise = promise;
    if (this.#ended) this.#settleAll();
    return promise;
  }

  return(): Promise<IteratorResult<Message, undefined>> {
    this.isExhausted = true;
    const wasEnded = this.#ended;
    this.#items.length = 0;
    this.#bytes = 0;
    this.#error = undefined;
    if (!wasEnded) {
      this.finish();
      this.#source.onAbandoned();
    }
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #takeWaiter(): Waiter<Message> | undefined {
    const waiter = this.#first;
    this.#first = waiter?.next;
    if (this.#first === undefined) this.#last = undefined;
    return waiter;
  }

  #settleAll(): void {
    for (let waiter = this.#takeWaiter(); waiter; waiter = this.#takeWaiter()) this.#settle(waiter);
  }

  /**
   * Settles a waiter after the stream has ended. The error is thrown only once, and later waiters
   * get `done`.
   */
  #settle(waiter: Waiter<Message>): void {
    this.isExhausted = true;
    const error = this.#error;
    this.#error = undefined;
    if (error === undefined) {
      waiter.resolve({ done: true, value: undefined });
      return;
    }
    // A caller that uses `next()` directly may no longer await this promise, so prevent an
    // unhandled rejection.
    if (waiter.promise !== undefined) markHandled(waiter.promise);
    waiter.reject(error);
  }
}
