// A round-robin queue for long work that has been split into small tasks. However many tasks are
// queued, it yields to the event loop after a few milliseconds.

import type { Steps } from "../../../base/async/steps.ts";

const turnMs = 4;
const laterMs = 10;

export class FairTaskQueue {
  readonly now: () => number;
  #waiting: (() => void)[] = [];
  #isScheduled = false;
  readonly #later: (() => void)[] = [];
  #timer: NodeJS.Timeout | undefined = undefined;

  /** `now` returns the time in fractional milliseconds. */
  constructor(now: () => number = () => performance.now()) {
    this.now = now;
  }

  /** Queues a task, which never runs synchronously. The task may queue its own continuation. */
  add(task: () => void): void {
    this.#waiting.push(task);
    this.#schedule();
  }

  /** Queues a task once `awaited` has resolved, or at once if it is undefined. */
  addAfter(awaited: Promise<unknown> | undefined, task: () => void): void {
    if (awaited) void awaited.then(() => this.add(task));
    else this.add(task);
  }

  /** Queues a task and settles with its result or its exception. */
  call<Result>(task: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.add(() => {
        try {
          resolve(task());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  /** Runs a generator to completion, with one task for each step. */
  async run<Result>(steps: Steps<Result>): Promise<Result> {
    for (;;) {
      const step = await this.call(() => steps.next());
      if (step.done) return step.value;
    }
  }

  /** Queues a task after a short delay. Use it to poll a condition that has no notification. */
  addLater(task: () => void): void {
    this.#later.push(task);
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      for (const one of this.#later.splice(0)) this.add(one);
    }, laterMs).unref();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    const tasks = this.#waiting;
    this.#waiting = [];
    const endMs = this.now() + turnMs;
    let done = 0;
    while (done < tasks.length) {
      (tasks[done++] as () => void)();
      if (this.now() >= endMs) break;
    }
    // Tasks that were queued during this run go behind those that have not run yet.
    if (done < tasks.length) this.#waiting = tasks.slice(done).concat(this.#waiting);
    if (this.#waiting.length > 0) this.#schedule();
  }
}
