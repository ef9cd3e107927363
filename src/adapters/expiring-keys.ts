// The storage that all adapters share: values under one prefix, with an exact expiry.
//
// A lease lasts whole seconds and may end late, for example after an election. The libraries expect
// a value to disappear on time. Each stored value therefore starts with its expiry, in milliseconds
// since the epoch or as "Infinity", and a space. Reads ignore an expired value, and its lease only
// reclaims the space.
//
// Every write here is safe to repeat, so it is repeated if a member fails before it replies.

import { asBuffer } from "../base/bytes.ts";
import { insteadOf } from "../base/options/option-rules.ts";
import { ttlKind } from "../base/options/ttl.ts";
import { Status, type StatusError } from "../base/status.ts";
import { type Bytes, toBytes } from "../client/bytes.ts";
import { clientOptionRules, orderedWrite } from "../client/call-options.ts";
import { hasReason, invalidArgument, isCompacted } from "../client/errors.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import type { KeyValue } from "../client/kv/key-value.ts";
import { KeyBatcher } from "./key-batcher.ts";

export interface Item<Value = Buffer> {
  readonly value: Value;
  /** When the value expires, in milliseconds since the epoch, or Infinity. */
  readonly expiresAtMs: number;
  /** The stored pair, if the item was read or written. */
  readonly pair?: KeyValue;
}

/** The longest lease that a server grants is 9e9 s. A value that outlasts this one gets none. */
const maxLeaseMs = 8e12;
const maxAttempts = 3;
const groupSize = 1_000;

export class ExpiringKeys {
  readonly #client: KeyspaceClient;
  readonly #batcher: KeyBatcher;
  readonly #graceMs: number;

  /** A value stays stored for `graceMs` after its expiry, and `update` still receives it then. */
  constructor(client: KeyspaceClient, prefix: string, graceMs = 0) {
    if (typeof client?.namespace !== "function")
      throw invalidArgument("Cannot create the adapter: pass a Client, or a Portal's client");
    this.#client = client.namespace(prefix);
    this.#batcher = new KeyBatcher(this.#client);
    this.#graceMs = graceMs;
  }

  async get(key: string): Promise<Item | undefined> {
    return unpack(await this.#batcher.call(key));
  }

  /** Writes a value. A time to live that is not positive deletes the key. */
  async set(key: string, value: Bytes, ttlMs: number): Promise<void> {
    if (ttlMs <= 0) return void (await this.delete(key));
    const stored = pack({ value, expiresAtMs: Date.now() + ttlMs });
    const options = { ...orderedWrite, ttlMs: leaseMsOf(ttlMs + this.#graceMs), sharesLease: true };
    await this.#flushed().put(key, stored, options);
  }

  /**
   * Replaces a value atomically, unless `change` returns undefined, and resolves to what the key
   * then holds. The new item must expire within `ttlMs`. If the key still holds `guess`, the update
   * needs one request instead of two.
   *
   * If a member's failure hides the outcome, the change is applied again, so it may be applied twice.
   * Pass 1 as `attempts` if that is unsafe.
   */
  async update(
    key: string,
    ttlMs: number,
    change: (item: Item | undefined) => Item<Bytes> | undefined,
    guess?: Item,
    attempts = maxAttempts,
  ): Promise<Item | undefined> {
    const updater = (kv: KeyValue | undefined) => {
      const item = change(unpack(kv, Date.now() - this.#graceMs));
      return item && pack(item);
    };
    const update = { change: updater, ttlMs: leaseMsOf(ttlMs + this.#graceMs), guess: guess?.pair };
    try {
      return unpack(await this.#batcher.call(key, update), 0);
    } catch (error) {
      if (attempts <= 1 || !isReplyLost(error)) throw error;
      return this.update(key, ttlMs, change, undefined, attempts - 1);
    }
  }

  /** Resolves to true if the key held a value that had not expired. */
  async delete(key: string): Promise<boolean> {
    const { previous } = await this.#flushed().delete(key, { ...orderedWrite, prevKv: true });
    return unpack(previous[0]) !== undefined;
  }

  async clear(prefix = ""): Promise<void> {
    await this.#flushed().delete({ prefix }, orderedWrite);
  }

  /** Yields the keys under `prefix`, without it, and their values. It reads one page at a time. */
  async *entries(prefix = ""): AsyncGenerator<[string, Buffer], void> {
    for (let from = ""; ; ) {
      try {
        for await (const kv of this.#flushed().namespace(prefix).kv.scan({ from })) {
          const item = unpack(kv);
          from = `${kv.keyText}\0`;
          if (item) yield [kv.keyText, item.value];
        }
        return;
      } catch (error) {
        // The caller needs no snapshot, so the scan continues at the current revision.
        if (!isCompacted(error)) throw error;
      }
    }
  }

  /** Returns the client for a request that must not overtake the batched calls. */
  #flushed(): KeyspaceClient {
    this.#batcher.flush();
    return this.#client;
  }
}

/** Returns true if an update's outcome is unknown because a member failed, and time remains. */
export function isReplyLost(error: unknown): boolean {
  if (!hasReason(error, "outcomeUnknown")) return false;
  const { cause } = error as { cause?: StatusError };
  return cause === undefined || cause.code === Status.UNAVAILABLE;
}

/** Maps the entries of a batch in groups, because a client lets only 10,000 calls wait. */
export async function mapInGroups<Entry, Result>(
  entries: readonly Entry[],
  call: (entry: Entry) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < entries.length; at += groupSize)
    results.push(...(await Promise.all(entries.slice(at, at + groupSize).map(call))));
  return results;
}

/** Validates the options of an adapter that has a default time to live. */
export const ttlRules = clientOptionRules<{ ttlMs?: number }>(
  "the adapter",
  { ttlMs: { ...ttlKind, isExact: true } },
  {
    ttl: insteadOf("ttlMs"),
    prefix: insteadOf("namespace", "pass client.namespace(prefix) as the client"),
    base: insteadOf("namespace", "pass client.namespace(base) as the client"),
  },
);

function leaseMsOf(ttlMs: number): number {
  return ttlMs > maxLeaseMs ? Number.POSITIVE_INFINITY : ttlMs;
}

function pack({ value, expiresAtMs }: Item<Bytes>): Bytes {
  const header = `${Math.ceil(expiresAtMs)} `;
  if (typeof value === "string") return header + value;
  return Buffer.concat([Buffer.from(header), toBytes(value)]);
}

/** Returns undefined for a value that is missing, has expired by `nowMs` or has no header. */
function unpack(kv: KeyValue | undefined, nowMs = Date.now()): Item | undefined {
  if (kv === undefined) return undefined;
  const stored = asBuffer(kv.value);
  const end = stored.indexOf(0x20);
  const expiresAtMs = Number(stored.toString("latin1", 0, end));
  if (!(expiresAtMs > nowMs)) return undefined;
  return { value: stored.subarray(end + 1), expiresAtMs, pair: kv };
}
