// A worker's graceful end: from the first word that it is to stop (by the agent, by a signal) until everything that wanted
// to know has finished; then the process ends.

import { AsyncResource } from "node:async_hooks";
import { callAbortController } from "../../base/async/call-signal.ts";
import type { Clock } from "../../io/time/clock.ts";

export interface Stopping {
  /** Until the agent kills what still runs. */
  readonly timeLeftMs: number;
}

export interface EndingDependencies {
  readonly clock: Clock;
  /** Ends this process or thread. */
  readonly exit: (code: number) => void;
  readonly reportError: (error: unknown) => void;
}

/** What the agent gives by default, for a stop by a signal alone. */
const GRACE_MS = 10_000;

export class Ending {
  readonly #dependencies: EndingDependencies;
  readonly #abort = callAbortController();
  readonly #callbacks: ((stopping: Stopping) => unknown)[] = [];
  readonly #last: (() => Promise<void>)[] = [];
  #killAtMs: number | undefined;

  constructor(dependencies: EndingDependencies) {
    this.#dependencies = dependencies;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get isStopping(): boolean {
    return this.#killAtMs !== undefined;
  }

  /** The process ends when all of these have settled. When it is stopping already, it is called at once. */
  add(callback: (stopping: Stopping) => unknown): void {
    const own = AsyncResource.bind(callback);
    this.#callbacks.push(own);
    if (this.isStopping) void this.#call(own);
  }

  /** Comes after all others, and does not end a process by itself. */
  addLast(callback: () => Promise<void>): void {
    this.#last.push(callback);
  }

  /** The agent's word and its signal both come; the time of the agent counts. */
  begin(graceMs: number | undefined): void {
    const { clock } = this.#dependencies;
    if (graceMs !== undefined || this.#killAtMs === undefined) {
      const wasStopping = this.isStopping;
      this.#killAtMs = clock.now() + (graceMs ?? GRACE_MS);
      if (!wasStopping) void this.#run();
    }
  }

  async #run(): Promise<void> {
    this.#abort.abort(new Error("the worker is stopping"));
    const results = await Promise.all(this.#callbacks.map((callback) => this.#call(callback)));
    // What can not be closed goes with the process.
    await Promise.all(this.#last.map((callback) => callback().catch(() => undefined)));
    // Who only follows the signal ends by himself.
    if (results.length > 0) this.#dependencies.exit(results.every(Boolean) ? 0 : 1);
  }

  /** False when it has failed. */
  async #call(callback: (stopping: Stopping) => unknown): Promise<boolean> {
    try {
      await callback(this.#stopping);
      return true;
    } catch (error) {
      this.#dependencies.reportError(error);
      return false;
    }
  }

  get #stopping(): Stopping {
    const timeLeft = (): number => {
      return Math.max(0, (this.#killAtMs ?? 0) - this.#dependencies.clock.now());
    };
    return {
      get timeLeftMs() {
        return timeLeft();
      },
    };
  }
}
