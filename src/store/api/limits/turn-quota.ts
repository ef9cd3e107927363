// Limits how much of one kind of work runs in a turn of the event loop, across all callers. The
// excess waits for later turns in FIFO order, so a flood of small requests cannot starve other
// work.

export class TurnQuota {
  readonly #perTurn: number;
  readonly #waiting = new Set<() => void>();
  #used = 0;
  #isScheduled = false;

  constructor(perTurn: number) {
    this.#perTurn = perTurn;
  }

  /**
   * Charges `amount` to the current turn. Returns false and charges nothing if the quota is already
   * used up.
   */
  take(amount: number): boolean {
    if (this.#used >= this.#perTurn) return false;
    this.#used += amount;
    if (!this.#isScheduled) setImmediate(this.#nextTurn);
    this.#isScheduled = true;
    return true;
  }

  /** Calls back once when quota is available again. Use it after `take` has returned false. */
  later(resume: () => void): void {
    this.#waiting.add(resume);
  }

  readonly #nextTurn = (): void => {
    this.#isScheduled = false;
    this.#used = 0;
    for (const resume of this.#waiting) {
      if (this.#used >= this.#perTurn) return;
      this.#waiting.delete(resume);
      resume();
    }
  };
}
