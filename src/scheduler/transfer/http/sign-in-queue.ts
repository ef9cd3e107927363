// Queues sign-ins by client address. Checking a password is slow, and the store serializes the
// attempts of each address. To the store, all of Transfer's clients share one address. Transfer
// therefore forwards one attempt per client at a time, so that a flood of guesses delays only its
// sender.

import { SerialQueue } from "../../../base/async/serial-queue.ts";

const maxWaiting = 100;

interface SenderQueue {
  waiting: number;
  readonly attempts: SerialQueue;
}

export class SignInQueue {
  readonly #queues = new Map<string, SenderQueue>();

  /** Calls `signIn` after the sender's earlier attempts have finished, and returns its result. */
  async run(sender: string, signIn: () => Promise<string>): Promise<string> {
    const queue = this.#queues.get(sender) ?? { waiting: 0, attempts: new SerialQueue() };
    if (queue.waiting >= maxWaiting) {
      const message = `${queue.waiting} sign-ins from your address are already in progress. Try again later.`;
      throw Object.assign(new Error(message), { statusCode: 429 });
    }
    queue.waiting++;
    this.#queues.set(sender, queue);
    try {
      return await queue.attempts.run(signIn);
    } finally {
      queue.waiting--;
      if (queue.waiting === 0) this.#queues.delete(sender);
    }
  }
}
