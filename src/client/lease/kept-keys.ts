// Keeps keys in the store for as long as their owner is alive. Service registrations, cache peers
// and endpoint addresses all use it.
//
// The keys share one lease. They are written again if another client deletes them, or if the lease
// is lost because of a process pause, a network partition or a cluster outage.
//
// A member may execute a failed or repeated write late. Every write depends on the lease, so the keys
// then move to a new lease, and the old one is revoked before any call resolves. Until that revoke,
// a put's comparison of revisions keeps its late copy from moving a key back.

import { Backoff } from "../../base/async/backoff.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";
import { type Bytes, toBytes, toText } from "../bytes.ts";
import { clientOptionRules } from "../call-options.ts";
import {
  ClosedError,
  cleanUpQuietly,
  hasReason,
  invalidArgument,
  isFinalFailure,
} from "../errors.ts";
import type { KeyspaceClient } from "../keyspace-client.ts";
import { type Comparison, compare } from "../kv/compare.ts";
import { type Operation, op } from "../kv/operation.ts";
import type { Lease } from "./lease.ts";

/** The lease duration and the background checks of `KeptKeys`. */
export interface KeptKeysOptions {
  /**
   * How long the keys remain after the process dies, rounded up to whole seconds. Defaults to
   * 10,000.
   */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
  /** Interval between checks that all keys still exist. Defaults to 30,000. */
  readonly checkMs?: number;
  /** Receives the failures that are retried in the background. */
  readonly log?: Logger;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

/** @deprecated Use `new KeptKeys(client, options)`. */
export interface KeptKeysDependencies {
  /** The client that writes the keys. */
  readonly client: KeyspaceClient;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives the failures that are retried in the background. */
  readonly log?: Logger;
}

const rules = clientOptionRules<KeptKeysOptions>("KeptKeys", {
  ttlMs: Kind.duration,
  ttlSeconds: Kind.any,
  checkMs: Kind.duration,
  log: Kind.object,
  clock: Kind.object,
});

/** Stays below etcd's default limit of 128 operations per transaction. */
const maxTxnOperations = 100;
/** Maximum time to wait for an unreachable store when revoking a lease or finishing the last writes. */
const maxCleanupMs = 5_000;

/**
 * A set of keys that exist while this object is open and its process is alive.
 *
 * ```ts
 * const keys = new KeptKeys(client, { ttlMs: 5_000 });
 * await keys.put("peers/a", "127.0.0.1:9000");
 * await keys.close(); // Deletes the key immediately.
 * ```
 */
export class KeptKeys implements AsyncDisposable {
  readonly #client: KeyspaceClient;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #ttlMs: number;
  readonly #checkMs: number;
  readonly #backoff = new Backoff({ initialMs: 100, maxMs: 5_000, jitter: "half" });
  readonly #desired = new Map<string, Uint8Array>();
  /** Keys whose desired value has not been written under the current lease yet. */
  readonly #pendingWrites = new Set<string>();
  /** Keys that the owner has deleted but that may still exist under the current lease. */
  readonly #pendingDeletes = new Set<string>();
  #lease: Lease | undefined;
  /** True if a silent member may still execute a write that depends on the current lease. */
  #hasStrayWrite = false;
  /** Replaced leases, which are revoked once all keys are attached to the current one. */
  readonly #replacedLeases: Lease[] = [];
  /** Cancels the writes that `close` has stopped waiting for. */
  readonly #givenUp = new AbortController();
  /** The revision of the last response. */
  #revision = 0;
  readonly #writeQueue = new SerialQueue();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(client: KeyspaceClient, options?: KeptKeysOptions);
  /** @deprecated Use `new KeptKeys(client, options)`. */
  constructor(options: KeptKeysOptions, dependencies: KeptKeysDependencies);
  constructor(
    first: KeyspaceClient | KeptKeysOptions,
    second: KeptKeysOptions | KeptKeysDependencies = {},
  ) {
    const [client, rawOptions] = argumentsOf(first, second);
    const options = rules.read(rawOptions);
    this.#client = client;
    this.#clock = options.clock ?? systemClock;
    this.#log = (options.log ?? silentLogger).named("kept-keys");
    this.#ttlMs = 1000 * leaseSecondsOf(options, 10);
    this.#checkMs = options.checkMs ?? 30_000;
  }

  /**
   * Writes a key and resolves once it is stored. If the first attempt fails, the promise rejects
   * with a `PortalError`, but retries continue in the background until the key is written or
   * deleted, or this object is closed.
   */
  put(key: string, value: Bytes): Promise<void> {
    if (this.#isClosed) return markHandled(Promise.reject(new ClosedError("KeptKeys")));
    try {
      // Validate the key and value now, because an invalid one would fail the transaction that also
      // writes the other keys.
      this.#desired.set(checkedKey(key), toBytes(value));
    } catch (error) {
      return Promise.reject(error);
    }
    this.#pendingWrites.add(key);
    this.#pendingDeletes.delete(key);
    return markHandled(this.#write());
  }

  /**
   * Deletes a key, unless another owner has taken it over. If the first attempt fails, the promise
   * rejects, but retries continue in the background because the shared lease would otherwise keep
   * the key alive.
   */
  delete(key: string): Promise<void> {
    if (this.#isClosed || !(this.#desired.delete(key) || this.#pendingDeletes.has(key))) {
      return Promise.resolve();
    }
    this.#pendingWrites.delete(key);
    this.#pendingDeletes.add(key);
    return markHandled(this.#write());
  }

  /**
   * Removes all keys by revoking the lease. If the store is unreachable, they disappear when the
   * lease expires.
   */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    // Writes are retried until the client's time limit, which may be long or infinite.
    const limit = this.#clock.setTimer(maxCleanupMs, () => this.#givenUp.abort());
    await this.#writeQueue.run(async () => {
      limit.cancel();
      this.#replaceLease();
      for (const lease of this.#replacedLeases) lease.release();
      await cleanUpQuietly(() => this.#revokeReplaced());
    });
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #write(): Promise<void> {
    try {
      await this.#writeQueue.run(() => this.#writeOnce());
      this.#backoff.reset();
      this.#schedule(this.#checkMs, () => this.#check(), { unref: true });
    } catch (error) {
      const delayMs = this.#backoff.nextDelayMs();
      if (!this.#isClosed) this.#log.warn("cannot write the keys; retrying", { error, delayMs });
      // With no lease renewal active, the retry timer must keep the process alive, unless the
      // client is closed.
      this.#schedule(delayMs, () => this.#write(), { unref: hasReason(error, "closed") });
      throw error;
    }
  }

  async #writeOnce(): Promise<void> {
    await this.#applyDeletes();
    while ((this.#pendingWrites.size > 0 || this.#hasStrayWrite) && !this.#isClosed) {
      // The lease is replaced only after the writes succeed, so that an outage does not pile up leases.
      if (this.#pendingWrites.size === 0) this.#replaceLease();
      if (this.#pendingWrites.size === 0) break;
      const lease = this.#lease ?? (await this.#acquireLease());
      const keys = [...this.#pendingWrites].slice(0, maxTxnOperations);
      const values = keys.map((key) => this.#desired.get(key) as Uint8Array);
      const puts = keys.map((key, i) => op.put(key, values[i] as Uint8Array, { lease }));
      const unchanged = keys.map((key) => compare.modRevision(key, "<", this.#revision + 1));
      try {
        if (!(await this.#commit(puts, unchanged))) continue;
      } catch (error) {
        if (!hasReason(error, "leaseNotFound")) throw error;
        this.#replaceLease();
      }
      // The lease was lost during the write, so these keys will be deleted with it.
      if (this.#lease !== lease) continue;
      keys.forEach((key, i) => {
        if (this.#desired.get(key) === values[i]) this.#pendingWrites.delete(key);
      });
    }
    if (!this.#isClosed) await this.#revokeReplaced();
  }

  #replaceLease(): void {
    this.#hasStrayWrite = false;
    if (this.#lease !== undefined) this.#replacedLeases.push(this.#lease);
    this.#lease = undefined;
    for (const key of this.#desired.keys()) this.#pendingWrites.add(key);
  }

  async #revokeReplaced(): Promise<void> {
    for (const lease of [...this.#replacedLeases]) {
      // After one TTL the lease has expired anyway.
      await lease.revoke({ timeoutMs: Math.min(this.#ttlMs, maxCleanupMs) });
      this.#replacedLeases.shift();
    }
  }

  async #applyDeletes(): Promise<void> {
    while (this.#pendingDeletes.size > 0 && this.#lease !== undefined) {
      const { id } = this.#lease;
      const keys = [...this.#pendingDeletes].slice(0, maxTxnOperations / 2);
      const deletions = keys.map((key) => {
        const isOurs = compare.lease(key, "=", id);
        return this.#client.txn().when(isOurs).do(op.delete(key));
      });
      await this.#commit(deletions);
      for (const key of keys) this.#pendingDeletes.delete(key);
    }
  }

  async #acquireLease(): Promise<Lease> {
    const lease = await this.#client.lease({ ttlMs: this.#ttlMs, signal: this.#givenUp.signal });
    this.#lease = lease;
    lease.onLost((error) => {
      if (this.#lease !== lease) return;
      this.#log.warn("the lease was lost; writing the keys again", { error });
      this.#replaceLease();
      // `#write` logs its own failures and schedules the retry.
      void this.#write().catch(() => undefined);
    });
    return lease;
  }

  /**
   * Restores keys that another client has deleted. Existing keys are not rewritten, so watchers see
   * no spurious events.
   */
  async #check(): Promise<void> {
    await this.#writeQueue
      .run(async () => {
        const keys = [...this.#desired.keys()];
        for (let i = 0; i < keys.length && this.#lease !== undefined; i += maxTxnOperations / 2) {
          const lease = this.#lease;
          const repairs = keys.slice(i, i + maxTxnOperations / 2).flatMap((key) => {
            const value = this.#desired.get(key);
            if (value === undefined) return []; // The owner deleted it meanwhile.
            const repair = this.#client.txn().when(compare.missing(key));
            return [repair.do(op.put(key, value, { lease }))];
          });
          await this.#commit(repairs);
        }
      })
      .catch((error: unknown) =>
        this.#log.warn("cannot check that the keys still exist", { error }),
      );
    await this.#write();
  }

  #schedule(delayMs: number, work: () => Promise<void>, options: { unref: boolean }): void {
    this.#timer?.cancel();
    const left = this.#desired.size + this.#pendingDeletes.size + this.#replacedLeases.length;
    if (this.#isClosed || left === 0) return;
    // `#write` logs its own failures and schedules the retry.
    const run = () => void work().catch(() => undefined);
    this.#timer = this.#clock.setTimer(delayMs, run, options);
  }

  async #commit(steps: Operation<unknown>[], conditions: Comparison[] = []): Promise<boolean> {
    const onResend = () => (this.#hasStrayWrite = true);
    const options = { signal: this.#givenUp.signal, repeatable: true, onResend };
    const txn = this.#client.txn().when(...conditions);
    try {
      const { succeeded, revision } = await txn.do(...steps).commit(options);
      this.#revision = revision;
      return succeeded;
    } catch (error) {
      // A user who may only write cannot compare, and relies on the lease alone.
      if (conditions[0] && hasReason(error, "permissionDenied")) return this.#commit(steps);
      this.#hasStrayWrite ||= !isFinalFailure(error);
      throw error;
    }
  }
}

function checkedKey(key: string): string {
  if (typeof key === "string" && key !== "") return toText(toBytes(key));
  const what = key === "" ? "an empty string" : typeName(key);
  throw invalidArgument(`Cannot keep a key: it is ${what}`);
}

function argumentsOf(
  first: KeyspaceClient | KeptKeysOptions,
  second: KeptKeysOptions | KeptKeysDependencies,
): [KeyspaceClient, KeptKeysOptions] {
  if ("client" in second) {
    const { client, clock = systemClock, log = silentLogger } = second;
    return [client, { ...first, clock, log }];
  }
  if (first && "txn" in first) return [first, second];
  throw invalidArgument(
    `Cannot keep keys with ${typeName(first)}: pass a client as the first argument`,
  );
}
