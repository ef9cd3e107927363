// Queues sign-ins by client address. Checking a password is slow, and the store serializes the
// attempts of each address. To the store, all of Transfer's clients share one address. Transfer
// therefore forwards one attempt per client at a time, so that a flood of guesses delays only its
// sender.

const maxWaiting = 100;

interface Line {
  waiting: number;
  last: Promise<unknown>;
}

export class SignIns {
  readonly #lines = new Map<string, Line>();

  /** Calls `signIn` after the sender's earlier attempts have finished, and returns its result. */
  async run(sender: string, signIn: () => Promise<string>): Promise<string> {
    const line = this.#lines.get(sender) ?? { waiting: 0, last: Promise.resolve() };
    if (line.waiting >= maxWaiting) {
      const message = `${line.waiting} sign-ins from your address are already in progress. Try again later.`;
      throw Object.assign(new Error(message), { statusCode: 429 });
    }
    line.waiting++;
    this.#lines.set(sender, line);
    const turn = line.last.then(signIn);
    // A failure goes to its own caller, and must not fail the next attempt in the queue.
    line.last = turn.catch(() => undefined);
    try {
      return await turn;
    } finally {
      line.waiting--;
      if (line.waiting === 0) this.#lines.delete(sender);
    }
  }
}
