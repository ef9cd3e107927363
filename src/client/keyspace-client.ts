// The key-related part of the client: reads, writes, watches, leases, locks and elections within
// one namespace. The namespace's prefix is added to and stripped from keys transparently.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { withoutIndex } from "../base/options/ttl.ts";
import { type Bytes, toText } from "./bytes.ts";
import type { KeySelector } from "./kv/key-range.ts";
import type { KeyValue } from "./kv/key-value.ts";
import type { Keyspace } from "./kv/keyspace.ts";
import { Kv } from "./kv/kv.ts";
import type { RangeOptions, ReadOptions } from "./kv/range-request.ts";
import type { DeleteResult, PutResult, RangeResult } from "./kv/results.ts";
import type { Txn } from "./kv/txn.ts";
import type { MultiUpdater, UpdateOptions, UpdateResult, Updater } from "./kv/update.ts";
import type { DeleteOptions, PutOptions } from "./kv/write-requests.ts";
import type { Lease } from "./lease/lease.ts";
import type { GrantOptions, LeaseOptions, Leases } from "./lease/leases.ts";
import { Election } from "./recipes/election.ts";
import { Lock } from "./recipes/lock.ts";
import { type LockOptions, Queues, type QueuesDependencies } from "./recipes/queues.ts";
import type { Origins } from "./typed/origins.ts";
import { TypedKeys, type TypedOptions } from "./typed/typed-keys.ts";
import { ClientKeySource } from "./watch/key-source.ts";
import { type LiveMap, type LiveOptions, openLiveMap } from "./watch/live-map.ts";
import { Watcher, type WatchOptions } from "./watch/watcher.ts";

/** The connection state that all namespaces of a client share. */
export type SharedConnections = QueuesDependencies & { readonly origins: Origins };

/**
 * The reads, writes, watches, leases, locks and elections of one namespace. `Client` extends this
 * class, and `namespace` returns an instance of it.
 */
export class KeyspaceClient {
  /**
   * The complete key-value API. The most common calls are also available directly on the client.
   */
  readonly kv: Kv;
  /** Grants, renews, inspects and revokes leases. */
  readonly leases: Leases;
  readonly #keyspace: Keyspace;
  readonly #queues: Queues;
  readonly #shared: SharedConnections;

  /** @internal */
  constructor(keyspace: Keyspace, shared: SharedConnections) {
    this.#keyspace = keyspace;
    this.#shared = shared;
    this.#queues = new Queues(keyspace, shared);
    this.kv = new Kv(keyspace, shared);
    this.leases = shared.leases.under(keyspace);
  }

  /**
   * Returns a view of this client in which all keys have an additional prefix. The view shares the
   * client's connections and does not need to be closed.
   */
  namespace(prefix: Bytes): KeyspaceClient {
    return new KeyspaceClient(this.#keyspace.under(prefix), this.#shared);
  }

  /**
   * Returns a view of the JSON values under `prefix`, which a Standard Schema checks on every read
   * and write.
   *
   * ```ts
   * const flags = client.typed("flags/", z.object({ on: z.boolean() }));
   * await flags.put("checkout", { on: true });
   * ```
   */
  typed<Value, Input = Value>(
    prefix: string,
    schema: StandardSchemaV1<Input, Value>,
    options: TypedOptions = {},
  ): TypedKeys<Value, Input> {
    const [client, namespace] = [this.namespace(prefix), toText(this.#keyspace.prefix)];
    return new TypedKeys(prefix, schema, options, { ...this.#shared, client, namespace });
  }

  /**
   * Reads the values under `prefix` as text into a map that stays current. Rejects if the initial
   * read fails.
   */
  live(prefix: string, options: LiveOptions = {}): Promise<LiveMap<string>> {
    return openLiveMap(prefix, options, {
      store: new ClientKeySource(this),
      closeSignal: this.#shared.caller.closeSignal,
      decode: async ({ value }) => ({ value: toText(value) }),
    });
  }

  /** Reads one key. Resolves to undefined if the key does not exist. */
  get(key: Bytes, options?: ReadOptions): Promise<KeyValue | undefined> {
    return this.kv.get(key, options);
  }

  /**
   * Reads all selected keys in one response. A string selects exactly one key, so pass
   * `prefix("users/")` to read the keys under a prefix.
   */
  getAll(selector: KeySelector, options?: RangeOptions): Promise<RangeResult> {
    return this.kv.getAll(selector, options);
  }

  /** Resolves to the number of selected keys. As in `getAll`, a string selects exactly one key. */
  async count(selector: KeySelector, options?: ReadOptions): Promise<number> {
    return (await this.kv.count(selector, options)).count;
  }

  /** Writes a key. With `ttlMs`, the key expires. */
  put(key: Bytes, value: Bytes, options?: PutOptions): Promise<PutResult> {
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    return this.kv.put(key, value, withoutIndex(options, arguments[3]));
  }

  /**
   * Changes one key atomically. See `Kv.update`.
   *
   * ```ts
   * await client.update("visits", (kv) => String(Number(kv?.text ?? 0) + 1));
   * ```
   */
  update(
    key: Bytes,
    updater: Updater<KeyValue, Bytes>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<KeyValue | undefined>> {
    return this.kv.update(key, updater, options);
  }

  /** Changes several keys atomically. See `Kv.updateAll`. */
  updateAll(
    keys: readonly Bytes[],
    updater: MultiUpdater<KeyValue, Bytes>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<readonly (KeyValue | undefined)[]>> {
    return this.kv.updateAll(keys, updater, options);
  }

  /** Deletes the selected keys atomically. It succeeds even if none exists. */
  delete(selector: KeySelector, options?: DeleteOptions): Promise<DeleteResult> {
    return this.kv.delete(selector, options);
  }

  /** Returns an empty transaction builder. See `Txn`. */
  txn(): Txn {
    return this.kv.txn();
  }

  /**
   * Watches a key or a range. All watches of a client share one stream.
   *
   * ```ts
   * for await (const event of client.watch({ prefix: "jobs/" })) {
   *   console.log(event.type, event.kv.keyText, event.kv.text);
   * }
   * ```
   */
  watch(selector: KeySelector, options: WatchOptions = {}): Watcher {
    return new Watcher(selector, options, {
      multiplexer: this.#shared.multiplexer,
      keyspace: this.#keyspace,
    });
  }

  /**
   * Asks the server to report the current revision to every watch that has `progressNotify` set.
   */
  requestWatchProgress(): void {
    this.#shared.multiplexer.requestProgress();
  }

  /**
   * Acquires a cluster-wide mutual exclusion lock, waiting until it is available.
   *
   * ```ts
   * const lock = await client.lock("reports/nightly", { ttlMs: 10_000 });
   * try {
   *   await work(lock.signal);
   * } finally {
   *   await lock.unlock();
   * }
   * ```
   */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    return new Lock(name, await this.#queues.acquire({ name, waits: true }, options));
  }

  /** Acquires the lock without waiting. Resolves to undefined if it is already held. */
  async tryLock(name: string, options?: LockOptions): Promise<Lock | undefined> {
    const turn = await this.#queues.acquire({ name, waits: false }, options);
    return turn && new Lock(name, turn);
  }

  /**
   * Returns the election with this name, which is used to campaign and to read or observe the
   * leader.
   */
  election(name: string): Election {
    return new Election(this.#queues, name);
  }

  /** Grants a lease and keeps it alive. This is shorthand for `leases.grant`. */
  lease(options: LeaseOptions): Promise<Lease>;
  /** @deprecated Use `lease({ ttlMs })`. */
  lease(ttlSeconds: number, options?: GrantOptions): Promise<Lease>;
  lease(first: LeaseOptions | number, options?: GrantOptions): Promise<Lease> {
    return typeof first === "object" ? this.leases.grant(first) : this.leases.grant(first, options);
  }
}
