// Secrets of accounts, kept as hashes of bcrypt. A hash takes tens of milliseconds by intention, in one of the few threads that files and
// names are looked up in as well: so one is made at a time, and who asks waits, up to a number.

import { randomBytes } from "node:crypto";
import { hash, verify } from "@node-rs/bcrypt";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { Status, StatusError } from "../../base/status.ts";

const cost = 10;
const maxWaiting = 100;

export class Secrets {
  readonly #turns = new SerialQueue();
  #waiting = 0;
  /** What a secret is compared with where there is no account, so that the time does not tell. */
  #nobody: string | undefined;

  random(): string {
    return randomBytes(24).toString("base64url");
  }

  hash(secret: string): Promise<string> {
    return this.#inTurn(() => hash(secret, cost));
  }

  /** False without a hash. */
  isMatch(secret: string, hashed: string | undefined): Promise<boolean> {
    return this.#inTurn(async () => {
      this.#nobody ??= await hash(this.random(), cost);
      const isRight = await verify(secret, hashed ?? this.#nobody);
      return isRight && hashed !== undefined;
    });
  }

  async #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#waiting >= maxWaiting) {
      const text = `${maxWaiting} others wait for their secrets to be looked at: try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#waiting++;
    return this.#turns.run(work).finally(() => {
      this.#waiting--;
    });
  }
}
