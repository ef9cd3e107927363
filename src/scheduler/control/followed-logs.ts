// Merges a growing set of followed logs into one stream. Backpressure on the stream applies to each
// log.

import { anySignal } from "../../base/async/any-signal.ts";
import { Wakeup } from "../../base/async/wakeup.ts";

/** Maximum number of logs that are read at once. It stays below an agent's limit of 64 readers. */
export const maxLogs = 50;

export class FollowedLogs implements AsyncIterable<Uint8Array> {
  readonly #signal: AbortSignal;
  /** Readers by log name, oldest first. */
  readonly #readers = new Map<string, AbortController>();
  /** Chunks that the consumer has not taken yet, at most one for each log. */
  readonly #waiting: Uint8Array[] = [];
  readonly #changed = new Wakeup();
  #failure: { readonly error: unknown } | undefined;

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#changed.wake(), { once: true });
  }

  /**
   * Starts following a log, unless it is already followed. At `maxLogs`, it replaces the oldest
   * log.
   */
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

  /** Yields chunks until the signal aborts or reading a log fails. */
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
