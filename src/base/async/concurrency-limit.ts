// Limits how many tasks run at once. Further tasks wait in a bounded queue and start in the order
// of their arrival.

import { Status, StatusError } from "../status.ts";
import { listenForAbort, stopListening } from "./abort.ts";

export class ConcurrencyLimit {
  readonly #maxRunning: number;
  readonly #maxWaiting: number;
  readonly #waiting = new Set<() => void>();
  #running = 0;

  constructor(options: { readonly maxRunning: number; readonly maxWaiting: number }) {
    this.#maxRunning = options.maxRunning;
    this.#maxWaiting = options.maxWaiting;
  }

  /**
   * Settles as `task` does. Rejects with RESOURCE_EXHAUSTED if the queue is full. If `signal`
   * aborts while the task waits, the task is dropped and the call rejects with the signal's reason.
   * A task that has started keeps its slot until it settles.
   */
  async run<Result>(task: () => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    if (this.#running < this.#maxRunning) this.#running++;
    else await this.#waitForSlot(signal);
    try {
      return await task();
    } finally {
      // The slot passes directly to the next task, so a new arrival cannot overtake the queue.
      const [next] = this.#waiting;
      if (next === undefined) this.#running--;
      else next();
    }
  }

  #waitForSlot(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      if (this.#waiting.size >= this.#maxWaiting) {
        const text = `${this.#maxWaiting} tasks are already waiting; try again later`;
        throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
      }
      const start = (): void => {
        this.#waiting.delete(start);
        stopListening(signal, abort);
        resolve();
      };
      const abort = (): void => {
        this.#waiting.delete(start);
        reject(signal?.reason);
      };
      this.#waiting.add(start);
      if (signal) listenForAbort(signal, abort);
    });
  }
}
