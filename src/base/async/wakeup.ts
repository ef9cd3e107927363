// Waiting until something has happened, for those who then look for themselves what it was.

export class Wakeup {
  #next: Promise<void> | undefined;
  #resolve: (() => void) | undefined;

  get isAwaited(): boolean {
    return this.#next !== undefined;
  }

  /** Resolves at the next `wake`, for any number of callers. */
  wait(): Promise<void> {
    this.#next ??= new Promise((resolve) => {
      this.#resolve = resolve;
    });
    return this.#next;
  }

  wake(): void {
    this.#resolve?.();
    this.#next = this.#resolve = undefined;
  }
}
