// Passwords on their way to the store. It takes long to compare one, and lets those who come from one address wait for
// each other: all who sign in here are one address to it. So here, too, one at a time of each address is passed on, and a
// flood of guesses keeps nobody out but who sends it.

const maxWaiting = 100;

interface Line {
  waiting: number;
  last: Promise<unknown>;
}

export class SignIns {
  readonly #lines = new Map<string, Line>();

  /** Resolves as `signIn` does, once it had its turn. */
  async run(sender: string, signIn: () => Promise<string>): Promise<string> {
    const line = this.#lines.get(sender) ?? { waiting: 0, last: Promise.resolve() };
    if (line.waiting >= maxWaiting) {
      const message = `${line.waiting} sign-ins from your address are under way: try again later.`;
      throw Object.assign(new Error(message), { statusCode: 429 });
    }
    line.waiting++;
    this.#lines.set(sender, line);
    const turn = line.last.then(signIn);
    // A refusal is told to who signs in, not to the next in line.
    line.last = turn.catch(() => undefined);
    try {
      return await turn;
    } finally {
      line.waiting--;
      if (line.waiting === 0) this.#lines.delete(sender);
    }
  }
}
