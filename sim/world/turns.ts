// Takes control of the event loop during a simulation. `setImmediate` queues its callbacks here,
// and `settle` runs them until the code under test is only waiting for simulated events. All
// consequences of one event therefore run before the next event, in a deterministic order.

type Immediate = (...values: unknown[]) => void;

interface QueuedTurn {
  callback: Immediate | undefined;
  readonly values: unknown[];
}

const maxTurns = 100_000;

export class Turns {
  readonly #original = { set: globalThis.setImmediate, clear: globalThis.clearImmediate };
  #queue: QueuedTurn[] = [];
  #isInstalled = false;
  taken = 0;

  install(): void {
    this.#isInstalled = true;
    const set = (callback: Immediate, ...values: unknown[]): QueuedTurn => {
      const turn = { callback: callback as Immediate | undefined, values };
      this.#queue.push(turn);
      return turn;
    };
    const clear = (turn: QueuedTurn | undefined): void => {
      if (turn) turn.callback = undefined;
    };
    globalThis.setImmediate = set as unknown as typeof setImmediate;
    globalThis.clearImmediate = clear as unknown as typeof clearImmediate;
  }

  /** Restores the real `setImmediate` and passes it any callbacks that are still queued. */
  restore(): void {
    if (!this.#isInstalled) return;
    this.#isInstalled = false;
    globalThis.setImmediate = this.#original.set;
    globalThis.clearImmediate = this.#original.clear;
    for (const { callback, values } of this.#queue.splice(0)) {
      if (callback) setImmediate(callback, ...values);
    }
  }

  /**
   * Runs turns until no microtask or immediate is pending. Throws if that takes more than
   * `maxTurns`.
   */
  async settle(): Promise<void> {
    for (let turn = 0; turn < maxTurns; turn++) {
      // Wait for one real turn of the event loop, which drains the microtask queue.
      await new Promise<void>((resolve) => this.#original.set(resolve));
      this.taken++;
      if (this.#queue.length === 0) return;
      const due = this.#queue;
      this.#queue = [];
      for (const { callback, values } of due) callback?.(...values);
    }
    throw new Error(`the event loop did not become idle within ${maxTurns} turns`);
  }
}
