// Reads the values of listed keys in small batches. A paged range read is not used, because it
// starts with hundreds of keys whatever their size, which can be most of a gigabyte.

import { latin1Bytes } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import { op } from "../../client/kv/operation.ts";
import type { ByteString } from "../key-files/byte-string.ts";

/** Sizes are unknown in advance, so this bounds a batch in which the values suddenly grow. */
const maxBatchKeys = 64;
const targetBatchBytes = 1024 * 1024;

export interface ValueRequest {
  readonly key: ByteString;
  readonly revision: number;
}

export class ValueReader {
  readonly #client: Client;
  #batchKeys = 1;
  #maxBatchKeys = maxBatchKeys;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Yields one result for each request, in order. An undefined request yields undefined. */
  async *read(
    requests: readonly (ValueRequest | undefined)[],
  ): AsyncGenerator<KeyValue | undefined, undefined> {
    const wanted = requests.filter((request) => request !== undefined);
    let results: (KeyValue | undefined)[] = [];
    let done = 0;
    for (const request of requests) {
      if (request && results.length === 0) {
        results = await this.#readBatch(wanted, done);
        done += results.length;
      }
      yield request && results.shift();
    }
  }

  async #readBatch(requests: readonly ValueRequest[], start: number) {
    for (;;) {
      const batch = requests.slice(start, start + this.#batchKeys);
      const reads = batch.map(({ key, revision }) => op.get(latin1Bytes(key), { revision }));
      try {
        const { results } = await this.#client
          .txn()
          .do(...reads)
          .commit();
        const bytes = results.reduce((sum, kv) => sum + (kv ? sizeOf(kv) : 0), 1);
        const fitting = Math.ceil((targetBatchBytes * batch.length) / bytes);
        this.#batchKeys = Math.min(fitting, 2 * this.#batchKeys, this.#maxBatchKeys);
        return [...results];
      } catch (error) {
        if (batch.length === 1 || !exceedsLimit(error)) throw error;
        this.#batchKeys = Math.ceil(batch.length / 2);
        if (hasReason(error, "tooManyOperations")) this.#maxBatchKeys = this.#batchKeys;
      }
    }
  }
}

/** Reports whether a smaller transaction may succeed. gRPC's size limit has no reason of its own. */
export function exceedsLimit(error: unknown): boolean {
  const reasons = ["tooManyOperations", "requestTooLarge", "resourceExhausted"] as const;
  return reasons.some((reason) => hasReason(error, reason));
}

function sizeOf({ key, value }: KeyValue): number {
  return key.length + value.length;
}
