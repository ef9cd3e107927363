// Runs asynchronous tasks one at a time, in the order of submission. The queue is unbounded, so its
// owner must limit how many tasks wait.

export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  /** Starts `work` after all earlier tasks have settled. */
  run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const done = this.#last.then(work);
    // A failure goes to the task's own caller and must not affect the next task.
    this.#last = done.catch(() => undefined);
    return done;
  }

  /** Resolves when all tasks submitted so far have settled. */
  async whenIdle(): Promise<void> {
    await this.#last;
  }
}
