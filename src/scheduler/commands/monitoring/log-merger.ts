// Merges several logs into one stream in time order. The lines of each log keep their order, and
// backpressure on the stream applies to each log.
//
// The earliest waiting line can be output only if no log may still deliver an earlier one. Logs that
// end are waited for. A followed log can be silent for hours, so it is waited for only as long as a
// line can take to arrive. A line that takes longer is output out of order.

import { anySignal } from "../../../base/async/abort.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";

/** Maximum number of logs that are read at once. It stays below an agent's limit of 64 readers. */
export const maxLogs = 50;

/** A piece of output, usually one line, with the time by which it is sorted. */
export interface LogEntry {
  readonly at: number;
  readonly output: string | Uint8Array;
}

type Batches = AsyncIterable<readonly LogEntry[]>;
export type OpenInput = (signal: AbortSignal) => Batches;

interface Batch {
  readonly entries: readonly LogEntry[];
  readonly arrivedMs: number;
  next: number;
}

interface Input {
  readonly reader: AbortController;
  readonly isShortLived: boolean;
  readonly batches: Batch[];
  bytes: number;
  /** Until this time, the log's next batch may already be in flight. */
  expectedUntilMs: number;
  hasEnded: boolean;
}

/** Longest expected delay of a followed line. It covers the agent's poll interval of 200 ms. */
const holdMs = 500;
/** Longest expected time until an agent sends the existing lines of a followed log. */
const firstBatchMs = 1_500;
const maxBytesPerLog = 512 * 1024;
const maxChunkBytes = 64 * 1024;

export class LogMerger implements AsyncIterable<Uint8Array> {
  readonly #follows: boolean;
  readonly #signal: AbortSignal;
  readonly #clock: Clock;
  /** Inputs by log name, oldest first. */
  readonly #inputs = new Map<string, Input>();
  readonly #pinned: Input[] = [];
  readonly #arrived = new Wakeup();
  readonly #taken = new Wakeup();
  #failure: { readonly error: unknown } | undefined;

  constructor(
    options: { readonly follow: boolean; readonly signal: AbortSignal },
    clock: Clock = systemClock,
  ) {
    this.#follows = options.follow;
    this.#signal = options.signal;
    this.#clock = clock;
  }

  /**
   * Starts reading a log, unless it was added before. At `maxLogs`, it replaces the oldest log. The
   * short-lived ones go first, so that the runs of a schedule do not displace a service.
   */
  add(name: string, open: OpenInput, isShortLived = false): void {
    if (this.#inputs.has(name) || this.#signal.aborted) return;
    const inputs = [...this.#inputs].sort(([, a], [, b]) => +b.isShortLived - +a.isShortLived);
    for (const [oldest, { reader }] of inputs.slice(0, 1 - maxLogs)) {
      reader.abort();
      this.#inputs.delete(oldest);
    }
    this.#inputs.set(name, this.#start(open, isShortLived));
  }

  /** Starts reading a log that is never replaced and replaces none. The caller limits their number. */
  pin(open: OpenInput): void {
    this.#pinned.push(this.#start(open, false));
  }

  get #all(): Input[] {
    return [...this.#inputs.values(), ...this.#pinned];
  }

  #start(open: OpenInput, isShortLived: boolean): Input {
    const reader = new AbortController();
    const expectedUntilMs = this.#clock.now() + firstBatchMs;
    const input: Input = {
      reader,
      isShortLived,
      batches: [],
      bytes: 0,
      expectedUntilMs,
      hasEnded: false,
    };
    const { signal, dispose } = anySignal([reader.signal, this.#signal]);
    void this.#pump(input, open(signal), signal).then(dispose);
    return input;
  }

  /**
   * Yields chunks until the signal aborts, reading a log fails or, unless the logs are followed, all
   * of them have ended.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    const signal = this.#signal;
    while (!signal.aborted) {
      const { outputs, waitMs } = this.#take();
      if (outputs.length > 0) {
        this.#taken.wake();
        yield Buffer.concat(outputs);
      } else if (this.#failure) throw this.#failure.error;
      else if (!this.#follows && this.#all.every(({ hasEnded }) => hasEnded)) return;
      else await this.#arrived.waitAtMost(this.#clock, waitMs, { signal });
    }
  }

  /** Removes the entries that are due. `waitMs` is the time until the next one is, if known. */
  #take(): { outputs: Uint8Array[]; waitMs?: number } {
    const inputs = this.#all;
    const nowMs = this.#clock.now();
    const outputs: Uint8Array[] = [];
    for (let bytes = 0; bytes < maxChunkBytes; ) {
      const input = earliestOf(inputs);
      const batch = input?.batches[0];
      if (!input || !batch) break;
      const dueMs = this.#dueMs(input, batch, inputs);
      if (dueMs === Number.POSITIVE_INFINITY) break;
      if (dueMs > nowMs) return { outputs, waitMs: dueMs - nowMs };
      const { output } = batch.entries[batch.next++] as LogEntry;
      if (batch.next === batch.entries.length) input.batches.shift();
      // A log that was paused at its limit needs time to resume.
      if (input.bytes >= maxBytesPerLog) input.expectedUntilMs = nowMs + holdMs;
      input.bytes -= output.length;
      bytes += output.length;
      outputs.push(typeof output === "string" ? Buffer.from(output) : output);
    }
    return { outputs };
  }

  /** Returns when the batch's next entry no longer has to wait for the logs that have none. */
  #dueMs({ bytes }: Input, { arrivedMs }: Batch, inputs: readonly Input[]): number {
    let dueMs = Number.NEGATIVE_INFINITY;
    for (const { batches, hasEnded, expectedUntilMs } of inputs) {
      if (batches.length > 0 || hasEnded) continue;
      if (!this.#follows) return Number.POSITIVE_INFINITY;
      // A silent log must not limit the throughput of a busy one.
      dueMs = Math.max(dueMs, expectedUntilMs, bytes < maxBytesPerLog ? arrivedMs + holdMs : dueMs);
    }
    return dueMs;
  }

  async #pump(input: Input, batches: Batches, signal: AbortSignal): Promise<void> {
    try {
      for await (const entries of batches) {
        if (entries.length === 0) continue;
        const arrivedMs = this.#clock.now();
        input.batches.push({ entries, arrivedMs, next: 0 });
        input.expectedUntilMs = arrivedMs + holdMs;
        for (const { output } of entries) input.bytes += output.length;
        this.#arrived.wake();
        while (input.bytes >= maxBytesPerLog && !signal.aborted) {
          await this.#taken.waitAtMost(this.#clock, undefined, { signal });
        }
      }
    } catch (error) {
      this.#failure = { error };
    }
    input.hasEnded = true;
    this.#arrived.wake();
  }
}

/** Returns the input whose next entry is the earliest. Of equal ones, it returns the first. */
function earliestOf(inputs: readonly Input[]): Input | undefined {
  let earliest: Input | undefined;
  let earliestAt = Number.POSITIVE_INFINITY;
  for (const input of inputs) {
    const batch = input.batches[0];
    const at = batch?.entries[batch.next]?.at ?? Number.POSITIVE_INFINITY;
    if (at < earliestAt) [earliest, earliestAt] = [input, at];
  }
  return earliest;
}
