// Hashes and verifies account secrets with bcrypt. A hash deliberately takes tens of milliseconds,
// and it occupies the small thread pool that also serves file I/O and DNS lookups. Hashes therefore
// run one at a time, from a bounded queue.

import { randomBytes } from "node:crypto";
import { hash, verify } from "@node-rs/bcrypt";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { Status, StatusError } from "../../base/status.ts";

const cost = 10;
const maxWaiting = 100;

export class SecretHasher {
  readonly #queue = new SerialQueue();
  #waiting = 0;
  /**
   * The hash to compare with when the account does not exist, so that timing does not reveal which
   * accounts exist.
   */
  #dummyHash: string | undefined;

  random(): string {
    return randomBytes(24).toString("base64url");
  }

  hash(secret: string): Promise<string> {
    return this.#enqueue(() => hash(secret, cost));
  }

  /** Checks `secret` against a hash. Resolves to false if `hashed` is undefined. */
  isMatch(secret: string, hashed: string | undefined): Promise<boolean> {
    return this.#enqueue(async () => {
      this.#dummyHash ??= await hash(this.random(), cost);
      const isRight = await verify(secret, hashed ?? this.#dummyHash);
      return isRight && hashed !== undefined;
    });
  }

  async #enqueue<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#waiting >= maxWaiting) {
      const text = `Too many secret checks are queued (${maxWaiting}): try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#waiting++;
    return this.#queue.run(work).finally(() => {
      this.#waiting--;
    });
  }
}
