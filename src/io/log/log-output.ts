// One destination of the log, behind a queue, so that a hung disk or a reader that has stopped
// never blocks the event loop.
//
// An output has at most one write in flight, which keeps its lines in order. A line that finds the
// output idle is handed to the sink at once. Other lines wait, and are written together. When the
// queue is full, new lines are dropped and counted, because the first lines of an incident usually
// explain it best.

import type { LogOutputState } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../time/clock.ts";

/** The file, pipe or terminal behind an output. */
export interface LogSink {
  /** Returns undefined if the bytes have been written already. It must not block or throw. */
  write(bytes: Buffer): Promise<void> | undefined;
  /** The descriptor to which writes currently go, once it is open. */
  readonly descriptor: number | undefined;
  /** Whether a write in flight occupies a thread of libuv's pool. */
  readonly usesThreadPool: boolean;
  /** The number of bytes that a rotating file can take before `rotate` must be called. */
  readonly roomBytes?: number;
  rotate?(): Promise<void>;
}

export interface LogOutputDependencies {
  readonly clock: Clock;
  readonly onStall: () => void;
  /** Called at the first successful write after a reported stall or a loss of lines. */
  readonly onRecovery: (droppedLines: number) => void;
  /** Called for the first of a series of failed writes. */
  readonly onFailure: (error: unknown) => void;
}

/** An output is stalled when one write has taken this long. */
export const stallMs = 1000;
export const maxQueuedBytes = 4 * 1024 * 1024;
/** Reports are log lines too. Without this interval, a slow output would report itself forever. */
const minReportIntervalMs = 10_000;
/** After the event loop was blocked, timers run before finished writes are seen. */
const recheckMs = 50;

export class LogOutput {
  readonly name: string;
  readonly sink: LogSink;
  /** The limit of the queue. One write takes up to a sixteenth of it. */
  maxQueuedBytes = maxQueuedBytes;
  readonly #dependencies: LogOutputDependencies;
  readonly #queue: Buffer[] = [];
  readonly #idleListeners: (() => void)[] = [];
  #queuedBytes = 0;
  #busySinceMs: number | undefined;
  #timer: Timer | undefined;
  #droppedLines = 0;
  #unreportedLines = 0;
  #reportedAtMs = Number.NEGATIVE_INFINITY;
  /** Set only by a timer, because a write that ends while the event loop is blocked looks old too. */
  #isStalled = false;
  #isStallReported = false;
  #hasFailed = false;

  /** Lines wait until `opening` has settled. */
  constructor(
    options: { readonly name: string; readonly sink: LogSink; readonly opening?: Promise<void> },
    dependencies: LogOutputDependencies,
  ) {
    this.name = options.name;
    this.sink = options.sink;
    this.#dependencies = dependencies;
    if (options.opening) this.#await(options.opening, []);
  }

  get isBusy(): boolean {
    return this.#busySinceMs !== undefined;
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  get state(): LogOutputState {
    const busyMs = this.#dependencies.clock.now() - (this.#busySinceMs ?? Number.POSITIVE_INFINITY);
    const stalledMs = this.#isStalled ? busyMs : 0;
    return { name: this.name, stalledMs, droppedLines: this.#droppedLines };
  }

  write(line: string | Uint8Array): void {
    if (this.#queuedBytes >= this.maxQueuedBytes) {
      this.#drop(1);
      return;
    }
    const bytes = Buffer.from(line);
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.length;
    this.#writeQueued();
  }

  /** Resolves when no line is left to write. */
  whenIdle(): Promise<void> {
    return new Promise((resolve) => (this.isBusy ? this.#idleListeners.push(resolve) : resolve()));
  }

  /** Leaves all further lines in the queue, for a process that is exiting. */
  hold(): void {
    this.#busySinceMs ??= this.#dependencies.clock.now();
  }

  /** Removes queued lines, at least one, and returns them. */
  take(maxBytes = Number.POSITIVE_INFINITY): Buffer[] {
    let [count, bytes] = [0, 0];
    for (const line of this.#queue) {
      if (count > 0 && bytes + line.length > maxBytes) break;
      count++;
      bytes += line.length;
    }
    this.#queuedBytes -= bytes;
    return this.#queue.splice(0, count);
  }

  #writeQueued(mayRotate = true): void {
    while (!this.isBusy && this.#queue[0] !== undefined) {
      const { roomBytes = Number.POSITIVE_INFINITY } = this.sink;
      if (mayRotate && this.sink.rotate && this.#queue[0].length > roomBytes) {
        this.#await(this.sink.rotate(), []);
        return;
      }
      const lines = this.take(Math.min(roomBytes, this.maxQueuedBytes / 16));
      const writing = this.sink.write(
        lines.length === 1 ? (lines[0] as Buffer) : Buffer.concat(lines),
      );
      if (writing) this.#await(writing, lines);
      else this.#noteSuccess();
    }
    if (!this.isBusy) for (const resolve of this.#idleListeners.splice(0)) resolve();
  }

  /** Tracks the write of `lines`, or an open or a rotation if there are none. */
  #await(operation: Promise<void>, lines: readonly Buffer[]): void {
    this.#busySinceMs = this.#dependencies.clock.now();
    if (this.#timer === undefined) this.#checkLater(stallMs);
    const settle = (noteOutcome: () => void) => {
      // The output is still busy here, so that a report is queued behind the earlier lines.
      noteOutcome();
      this.#busySinceMs = undefined;
      this.#isStalled = false;
      // If a rotation fails, the line goes to the full file, and the next line tries again.
      this.#writeQueued(lines.length > 0);
    };
    operation.then(
      () => settle(() => lines.length > 0 && this.#noteSuccess()),
      (error: unknown) => settle(() => this.#noteFailure(error, lines)),
    );
  }

  #noteSuccess(): void {
    // A file without room is one whose rotation keeps failing.
    if (this.sink.roomBytes !== 0) this.#hasFailed = false;
    if (!this.#isStallReported && this.#unreportedLines === 0) return;
    // The report would be dropped too.
    if (this.#queuedBytes >= this.maxQueuedBytes / 2) return;
    const lines = this.#unreportedLines;
    this.#isStallReported = false;
    this.#unreportedLines = 0;
    this.#dependencies.onRecovery(lines);
  }

  #noteFailure(error: unknown, lines: readonly Buffer[]): void {
    for (const bytes of lines) this.#drop(countLines(bytes));
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#dependencies.onFailure(error);
  }

  #drop(lines: number): void {
    this.#droppedLines += lines;
    this.#unreportedLines += lines;
  }

  #checkLater(delayMs: number, isRecheck = false): void {
    const check = () => this.#check(isRecheck);
    this.#timer = this.#dependencies.clock.setTimer(delayMs, check, { unref: true });
  }

  #check(isRecheck: boolean): void {
    this.#timer = undefined;
    if (this.#busySinceMs === undefined) return;
    const nowMs = this.#dependencies.clock.now();
    const dueMs = this.#busySinceMs + stallMs;
    if (nowMs < dueMs) return this.#checkLater(dueMs - nowMs);
    if (!isRecheck && !this.#isStalled) return this.#checkLater(recheckMs, true);
    this.#isStalled = true;
    if (this.#isStallReported) return;
    const quietMs = this.#reportedAtMs + minReportIntervalMs - nowMs;
    if (quietMs > 0) return this.#checkLater(Math.min(quietMs, stallMs));
    this.#isStallReported = true;
    this.#reportedAtMs = nowMs;
    this.#dependencies.onStall();
  }
}

/** One item of the queue can be a batch of lines. */
function countLines(bytes: Buffer): number {
  let count = 0;
  for (let at = bytes.indexOf(0x0a); at >= 0; at = bytes.indexOf(0x0a, at + 1)) count++;
  return Math.max(count, 1);
}
