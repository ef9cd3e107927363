// Keeps the most recent log lines and lets readers follow new ones. A reader that falls behind gets
// a line with the number of lines it skipped.

import { Wakeup } from "../../base/async/wakeup.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { LogRequest } from "./debug-contract.ts";
import { RingBuffer } from "./ring-buffer.ts";

const maxLineCharacters = 4_096;
const maxReaders = 100;

interface Line {
  readonly atMs: number;
  readonly text: string;
}

export class RecentLines {
  readonly #lines: RingBuffer<Line>;
  readonly #clock: Clock;
  /** Callbacks that wake the readers waiting for a new line. */
  readonly #pushed = new Wakeup();
  #followers = 0;

  constructor(maxLines: number, clock: Clock) {
    this.#lines = new RingBuffer(maxLines);
    this.#clock = clock;
  }

  push(text: string): void {
    const isLong = text.length > maxLineCharacters;
    const shown = isLong ? `${text.slice(0, maxLineCharacters)}...` : text;
    this.#lines.push({ atMs: this.#clock.now(), text: shown });
    this.#pushed.wake();
  }

  /** Yields the requested lines. With `follow`, it continues until `signal` aborts. */
  async *read(request: LogRequest, signal: AbortSignal): AsyncGenerator<string> {
    const { count, sinceMs = Number.POSITIVE_INFINITY, follow } = request;
    const lines = this.#lines;
    const fromMs = this.#clock.now() - sinceMs;
    let next = Math.max(lines.start, lines.end - count);
    while ((lines.at(next)?.atMs ?? fromMs) < fromMs) next++;
    const end = follow ? Number.POSITIVE_INFINITY : lines.end;
    while (next < end && !signal.aborted) {
      if (next < lines.start) {
        yield `... ${lines.start - next} lines skipped`;
        next = lines.start;
      }
      const line = lines.at(next);
      if (line === undefined) await this.#next(signal);
      else {
        next++;
        yield line.text;
      }
    }
  }

  async #next(signal: AbortSignal): Promise<void> {
    if (this.#followers >= maxReaders) {
      const text = `This log already has ${maxReaders} followers: try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#followers++;
    await this.#pushed.waitAtMost(this.#clock, undefined, { signal });
    this.#followers--;
  }
}
