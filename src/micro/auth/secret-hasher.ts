// Hashes and verifies account secrets with bcrypt. A hash deliberately takes tens of milliseconds,
// and it occupies the small thread pool that also serves file I/O and DNS lookups. Hashes therefore
// run one at a time, from a bounded queue. Without the native addon, each gets its own thread.

import { randomBytes } from "node:crypto";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { optionalAddon, warnOfMissingAddon } from "../../base/optional-addon.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { BcryptJob } from "../../io/bcrypt/bcrypt-job.ts";
import { BcryptWorker } from "../../io/bcrypt/bcrypt-worker.ts";

const cost = 10;
const maxWaiting = 100;

interface Bcrypt {
  hash(secret: string, cost: number): Promise<string>;
  verify(secret: string, hashed: string): Promise<boolean>;
}

export class SecretHasher {
  #bcrypt: Bcrypt | undefined;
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
    return this.#enqueue(({ hash }) => hash(secret, cost));
  }

  /** Checks `secret` against a hash. Resolves to false if `hashed` is undefined. */
  isMatch(secret: string, hashed: string | undefined): Promise<boolean> {
    return this.#enqueue(async ({ hash, verify }) => {
      this.#dummyHash ??= await hash(this.random(), cost);
      const isRight = await verify(secret, hashed ?? this.#dummyHash);
      return isRight && hashed !== undefined;
    });
  }

  async #enqueue<Result>(work: (bcrypt: Bcrypt) => Promise<Result>): Promise<Result> {
    if (this.#waiting >= maxWaiting) {
      const text = `Too many secret checks are queued (${maxWaiting}): try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#waiting++;
    this.#bcrypt ??= loadBcrypt();
    const bcrypt = this.#bcrypt;
    return this.#queue
      .run(() => work(bcrypt))
      .finally(() => {
        this.#waiting--;
      });
  }
}

function loadBcrypt(): Bcrypt {
  const native = optionalAddon("@node-rs/bcrypt");
  if (native !== undefined) return native;
  warnOfMissingAddon("@node-rs/bcrypt");
  return {
    hash: async (password, cost) => String(await runWithoutAddon({ kind: "hash", password, cost })),
    verify: async (password, hash) =>
      (await runWithoutAddon({ kind: "compare", password, hash })) === true,
  };
}

/** Uses the main thread only if no other can start, as under `node --permission`. */
function runWithoutAddon(job: BcryptJob): Promise<string | boolean> {
  return runInThread(job).catch(async () =>
    (await import("../../io/bcrypt/bcrypt-job.ts")).runInJavaScript(job),
  );
}

async function runInThread(job: BcryptJob): Promise<string | boolean> {
  const { secretThreadSource: source } = await import("./secret-thread-source.ts");
  if (source === undefined) throw new Error("this build does not contain the thread");
  const { Worker } = await import("node:worker_threads");
  const entry = new URL(`data:text/javascript;base64,${Buffer.from(source).toString("base64")}`);
  const worker = new BcryptWorker(new Worker(entry, { execArgv: [], env: {}, workerData: {} }));
  const { result, error } = await worker.run(job);
  await worker.stop();
  if (result === undefined) throw error;
  return result;
}
