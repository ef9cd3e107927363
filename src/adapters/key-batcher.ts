// Combines the reads, and the updates, of different keys into one transaction. A busy web server
// makes many such calls in each turn of the event loop, and most of a call's CPU time is spent on its
// request, in both the client and the server.
//
// Invariant: the calls on one key keep their order. Only a key without unfinished calls joins a batch,
// and every other call first sends the waiting batches. A busy key is therefore left to the client,
// which combines its updates, and does not make the batches wait for each other.
//
// A batch succeeds or fails as a whole. If one call may be the cause, because its key is contended, its
// value is large or its function throws, each call is repeated alone. Such a repetition is the one
// exception to the invariant, because it follows the calls that were made in the meantime.

import { withResolvers } from "../base/async/with-resolvers.ts";
import type { Bytes } from "../client/bytes.ts";
import { hasReason } from "../client/errors.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import type { KeyValue } from "../client/kv/key-value.ts";
import { op } from "../client/kv/operation.ts";

type Pair = KeyValue | undefined;

export interface KeyUpdate {
  readonly change: (pair: Pair) => Bytes | undefined;
  /** The key's lease lasts at least this long, and at most about twice as long. */
  readonly ttlMs: number;
  readonly guess: Pair;
}

interface Call {
  readonly key: string;
  /** Undefined for a read. */
  readonly update: KeyUpdate | undefined;
  readonly resolve: (pair: Pair) => void;
  readonly reject: (error: unknown) => void;
}

/** etcd allows 128 operations. Smaller batches let the server work while the next one fills. */
const maxBatch = 16;
const commonFailures = ["unavailable", "deadlineExceeded", "outcomeUnknown"] as const;

export class KeyBatcher {
  readonly #client: KeyspaceClient;
  /** The waiting reads, and the waiting updates by the magnitude of their time to live. */
  readonly #batches = new Map<number | undefined, Call[]>();
  readonly #lastCalls = new Map<string, Call>();

  constructor(client: KeyspaceClient) {
    this.#client = client;
  }

  /** Reads or updates a key, and resolves to what it then holds. */
  call(key: string, update?: KeyUpdate): Promise<Pair> {
    const { promise, resolve, reject } = withResolvers<Pair>();
    const call = { key, update, resolve, reject };
    if (this.#lastCalls.size === 0 || this.#lastCalls.has(key)) {
      this.flush();
      this.#send([call]);
    } else this.#add(call);
    this.#lastCalls.set(key, call);
    return promise.finally(() => this.#lastCalls.get(key) === call && this.#lastCalls.delete(key));
  }

  /** Sends the waiting calls. Call it before any other request on these keys. */
  flush(): void {
    for (const calls of this.#batches.values()) this.#send(calls);
    this.#batches.clear();
  }

  #add(call: Call): void {
    if (this.#batches.size === 0) setImmediate(() => this.flush());
    const kind = call.update && Math.ceil(Math.log2(call.update.ttlMs));
    const calls = this.#batches.get(kind) ?? [];
    this.#batches.set(kind, calls);
    if (calls.push(call) === maxBatch) this.flush();
  }

  #send(calls: readonly Call[]): void {
    this.#request(calls).then(
      (pairs) => calls.forEach((call, at) => void call.resolve(pairs[at])),
      (error: unknown) => {
        const isFinal = calls.length === 1 || commonFailures.some((it) => hasReason(error, it));
        for (const call of calls) isFinal ? call.reject(error) : this.#send([call]);
      },
    );
  }

  async #request(calls: readonly Call[]): Promise<readonly Pair[]> {
    const keys = calls.map(({ key }) => key);
    const updates = calls.flatMap(({ update }) => update ?? []);
    if (updates.length === 0) {
      if (keys.length === 1) return [await this.#client.get(keys[0] as string)];
      const reads = keys.map((key) => op.get(key));
      return (
        await this.#client
          .txn()
          .do(...reads)
          .commit()
      ).results;
    }
    const change = (pairs: readonly Pair[]) => updates.map((one, at) => one.change(pairs[at]));
    const { current } = await this.#client.updateAll(keys, change, {
      ttlMs: Math.max(...updates.map(({ ttlMs }) => ttlMs)),
      sharesLease: true,
      guess: updates.every(({ guess }) => guess) ? updates.map(({ guess }) => guess) : undefined,
      ...(keys.length > 1 && { maxAttempts: 2 }),
    });
    return current;
  }
}
