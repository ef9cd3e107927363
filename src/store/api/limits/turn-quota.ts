// So much of one kind of work in a turn of the event loop, whoever asks for it. What is beyond waits for later turns, in
// order: a flood of small things holds others up no longer than a few of them do.

export class TurnQuota {
  readonly #perTurn: number;
  readonly #waiting = new Set<() => void>();
  #used = 0;
  #isScheduled = false;

  constructor(perTurn: number) {
    this.#perTurn = perTurn;
  }

  /** False, and nothing is counted, when this turn has had enough. */
  take(amount: number): boolean {
    if (this.#used >= this.#perTurn) return false;
    this.#used += amount;
    if (!this.#isScheduled) setImmediate(this.#nextTurn);
    this.#isScheduled = true;
    return true;
  }

  /** After `take` has said no: calls back once, when it would say yes. */
  later(goOn: () => void): void {
    this.#waiting.add(goOn);
  }

  readonly #nextTurn = (): void => {
    this.#isScheduled = false;
    this.#used = 0;
    for (const goOn of this.#waiting) {
      if (this.#used >= this.#perTurn) return;
      this.#waiting.delete(goOn);
      goOn();
    }
  };
}
