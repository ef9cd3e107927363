// The storage that all adapters share: values under one prefix, with an exact expiry.
//
// A lease lasts whole seconds and may end late, for example after an election. The libraries expect
// a value to disappear on time. Each stored value therefore starts with its expiry, in milliseconds
// since the epoch or as "Infinity", and a space. Reads ignore an expired value, and its lease only
// reclaims the space.
//
// No write here is `repeatable`. On Portal, each one survives a lost reply because of its number. On etcd,
// only an update of an existing key does, because its comparison defeats the first copy.

import { asBuffer, sharedBytes } from "../base/bytes.ts";
import { insteadOf, type OptionKinds } from "../base/options/option-rules.ts";
import { ttlKind } from "../base/options/ttl.ts";
import { type Bytes, toBytes } from "../client/bytes.ts";
import { clientOptionRules } from "../client/call-options.ts";
import { hasReason, invalidArgument, isCompacted } from "../client/errors.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import type { KeyValue } from "../client/kv/key-value.ts";
import type { Change } from "../client/kv/update.ts";

export interface Item<Value = Buffer> {
  readonly value: Value;
  /** When the value expires, in milliseconds since the epoch, or Infinity. */
  readonly expiresAtMs: number;
  /** The stored pair, if the item was read or written. */
  readonly pair?: KeyValue;
}

/** The longest lease that a server grants is 9e9 s. A value that outlasts this one gets none. */
const maxLeaseMs = 8e12;
const groupSize = 10_000;

export class ExpiringKeys {
  readonly #client: KeyspaceClient;
  readonly #graceMs: number;

  /** A value stays stored for `graceMs` after its expiry, and `update` still receives it then. */
  constructor(client: KeyspaceClient, prefix: string, graceMs = 0) {
    if (typeof client?.namespace !== "function")
      throw invalidArgument("Cannot create the adapter: pass a Client, or a Portal's client");
    this.#client = client.namespace(prefix);
    this.#graceMs = graceMs;
  }

  async get(key: string): Promise<Item | undefined> {
    return unpack(await this.#client.get(key));
  }

  /** Writes a value. A time to live that is not positive deletes the key. */
  async set(key: string, value: Bytes, ttlMs: number): Promise<void> {
    if (ttlMs <= 0) return void (await this.delete(key));
    const stored = pack({ value, expiresAtMs: Date.now() + ttlMs });
    const options = { ttlMs: leaseMsOf(ttlMs + this.#graceMs), sharesLease: true };
    await this.#client.put(key, stored, options);
  }

  /**
   * Replaces a value atomically, unless `change` returns undefined, and resolves to what the key
   * then holds. The new item must expire within `ttlMs`. If the key still holds `guess`, the update
   * needs one request instead of two.
   *
   * If a member's failure hides the outcome, the update succeeds if the key needs no further change.
   * With `mayApplyTwice`, the change is applied again instead.
   */
  async update(
    key: string,
    ttlMs: number,
    change: (item: Item | undefined) => Change<Item<Bytes>>,
    { guess, mayApplyTwice = false }: { guess?: Item | undefined; mayApplyTwice?: boolean } = {},
  ): Promise<Item | undefined> {
    const updater = (kv: KeyValue | undefined): Change<Bytes> => {
      const item = change(unpack(kv, Date.now() - this.#graceMs));
      return typeof item === "object" ? pack(item) : kv && item;
    };
    try {
      const { current } = await this.#client.update(key, updater, {
        ttlMs: leaseMsOf(ttlMs + this.#graceMs),
        sharesLease: true,
        guess: guess?.pair && [guess.pair],
        mayApplyTwice,
        keepsLease: haveSameExpiry,
      });
      return unpack(current, 0);
    } catch (error) {
      if (!isReplyLost(error)) throw error;
      const kv = await this.#client.get(key);
      if ((updater(kv) ?? kv?.text) !== kv?.text) throw error;
      return unpack(kv, 0);
    }
  }

  /** Resolves to true if the key held a value that had not expired. */
  async delete(key: string): Promise<boolean> {
    const { previous } = await this.#client.delete(key, { prevKv: true });
    return unpack(previous[0]) !== undefined;
  }

  async clear(prefix = ""): Promise<void> {
    await this.#client.delete({ prefix });
  }

  /** Yields the keys under `prefix`, without it, and their values. It reads one page at a time. */
  async *entries(prefix = ""): AsyncGenerator<[string, Buffer], void> {
    for (let from = ""; ; ) {
      try {
        for await (const kv of this.#client.namespace(prefix).kv.scan({ from })) {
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
}

/** Returns true if an update may have been applied, but no copy of it can be applied any more. */
export function isReplyLost(error: unknown): boolean {
  return hasReason(error, "outcomeUnknown") && (error as Error).cause === undefined;
}

/** Maps the entries of a batch in groups, because each call's time limit includes its wait. */
export async function mapInGroups<Entry, Result>(
  entries: readonly Entry[],
  call: (entry: Entry) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < entries.length; at += groupSize)
    results.push(...(await Promise.all(entries.slice(at, at + groupSize).map(call))));
  return results;
}

/** Returns the rules for the options of an adapter that has a default time to live. */
export function adapterRules<Options extends object>(kinds: OptionKinds<Options>) {
  const all = { ...kinds, ttlMs: { ...ttlKind, isExact: true } };
  return clientOptionRules<Options>("the adapter", all, {
    ttl: insteadOf("ttlMs"),
    prefix: insteadOf("namespace", "pass client.namespace(prefix) as the client"),
    base: insteadOf("namespace", "pass client.namespace(base) as the client"),
  });
}

function leaseMsOf(ttlMs: number): number {
  return ttlMs > maxLeaseMs ? Number.POSITIVE_INFINITY : ttlMs;
}

/** Moving a key to another lease costs the store about as much as writing it. */
function haveSameExpiry(before: Uint8Array, after: Uint8Array): boolean {
  const headerBytes = after.indexOf(0x20) + 1;
  return sharedBytes(before, 0, after, 0, headerBytes) === headerBytes;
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
