// A worker's graceful shutdown. It begins with the agent's stop message or a signal, runs the
// registered callbacks, and then exits the process.

import { AsyncResource } from "node:async_hooks";
import { callAbortController } from "../../base/async/call-signal.ts";
import type { Clock } from "../../io/time/clock.ts";

/** The remaining grace period, which the callbacks of `worker.onStopping` receive. */
export interface Stopping {
  /** Milliseconds until the agent kills the process. The value decreases on each read. */
  readonly timeLeftMs: number;
}

export interface GracefulShutdownDependencies {
  readonly clock: Clock;
  /** Exits this process or thread. */
  readonly exit: (code: number) => void;
  readonly reportError: (error: unknown) => void;
}

/** Grace period to assume if only a signal arrives. It equals the default `stop.timeoutMs`. */
const defaultGraceMs = 10_000;

export class GracefulShutdown {
  readonly #dependencies: GracefulShutdownDependencies;
  readonly #abort = callAbortController();
  readonly #callbacks: ((stopping: Stopping) => unknown)[] = [];
  readonly #last: (() => Promise<void>)[] = [];
  #killAtMs: number | undefined;

  constructor(dependencies: GracefulShutdownDependencies) {
    this.#dependencies = dependencies;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get isStopping(): boolean {
    return this.#killAtMs !== undefined;
  }

  /**
   * Registers a callback that the exit waits for. If the shutdown has already begun, the callback
   * runs immediately.
   */
  add(callback: (stopping: Stopping) => unknown): void {
    const own = AsyncResource.bind(callback);
    this.#callbacks.push(own);
    if (this.isStopping) void this.#call(own);
  }

  /**
   * Registers cleanup that runs after all other callbacks. Unlike `add`, it does not cause the
   * process to exit.
   */
  addLast(callback: () => Promise<void>): void {
    this.#last.push(callback);
  }

  /**
   * Begins the shutdown. The agent sends both a message and a signal, and the grace period from the
   * message takes precedence.
   */
  begin(graceMs: number | undefined): void {
    const { clock } = this.#dependencies;
    if (graceMs !== undefined || this.#killAtMs === undefined) {
      const wasStopping = this.isStopping;
      this.#killAtMs = clock.now() + (graceMs ?? defaultGraceMs);
      if (!wasStopping) void this.#run();
    }
  }

  async #run(): Promise<void> {
    this.#abort.abort(new Error("the worker is stopping"));
    const results = await Promise.all(this.#callbacks.map((callback) => this.#call(callback)));
    // Ignore cleanup errors, because the process is about to exit.
    await Promise.all(this.#last.map((callback) => callback().catch(() => undefined)));
    // A program that uses only the abort signal is responsible for exiting.
    if (results.length > 0) this.#dependencies.exit(results.every(Boolean) ? 0 : 1);
  }

  /** Runs a callback and reports any error. Returns false if it failed. */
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
