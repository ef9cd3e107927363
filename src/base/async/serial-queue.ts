// Work that must not overlap, done in the order of asking. It is for an owner to bound how much may wait.

export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  /** Begins `work` when all that was asked for before has ended, well or not. */
  run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const done = this.#last.then(work);
    // A failure is told to who asked for that work, not to the next in line.
    this.#last = done.catch(() => undefined);
    return done;
  }

  /** Resolves when all that was asked for so far has ended, well or not. */
  async whenIdle(): Promise<void> {
    await this.#last;
  }
}
