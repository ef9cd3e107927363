// Several logs that are followed as one, to which more may be added. Each is read no faster than the whole.

import { anySignal } from "../../base/async/any-signal.ts";
import { Wakeup } from "../../base/async/wakeup.ts";

/** An agent answers 64 readers at a time. */
export const maxLogs = 50;

export class FollowedLogs implements AsyncIterable<Uint8Array> {
  readonly #signal: AbortSignal;
  /** Oldest first. */
  readonly #readers = new Map<string, AbortController>();
  /** One of each log at most. */
  readonly #waiting: Uint8Array[] = [];
  readonly #changed = new Wakeup();
  #failure: { readonly error: unknown } | undefined;

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#changed.wake(), { once: true });
  }

  /** Nothing happens for a name that is followed already. One too many takes the place of the oldest. */
  add(name: string, open: (signal: AbortSignal) => AsyncIterable<Uint8Array>): void {
    if (this.#readers.has(name) || this.#signal.aborted) return;
    for (const [oldest, reader] of [...this.#readers].slice(0, 1 - maxLogs)) {
      reader.abort();
      this.#readers.delete(oldest);
    }
    const reader = new AbortController();
    this.#readers.set(name, reader);
    const { signal, dispose } = anySignal([reader.signal, this.#signal]);
    void this.#pump(open(signal), signal).then(dispose);
  }

  /** Until the signal aborts, or a log fails. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    while (!this.#signal.aborted) {
      const chunk = this.#waiting.shift();
      this.#changed.wake();
      if (chunk) yield chunk;
      else if (this.#failure) throw this.#failure.error;
      else await this.#changed.wait();
    }
  }

  async #pump(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    try {
      for await (const chunk of chunks) {
        this.#waiting.push(chunk);
        this.#changed.wake();
        while (this.#waiting.includes(chunk) && !signal.aborted) await this.#changed.wait();
      }
    } catch (error) {
      this.#failure = { error };
      this.#changed.wake();
    }
  }
}
