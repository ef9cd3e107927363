// A Store in Portal or etcd, shared by all instances of a service. Each record is one key. A record
// with a TTL is attached to a lease, which it shares with records written at about the same time.

import { isUtf8 } from "node:buffer";
import { hint, Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import { type Bytes, toBytes } from "../../client/bytes.ts";
import type { KeyspaceClient } from "../../client/index.ts";
import { prefixEnd } from "../../client/kv/key-range.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import { SharedLeases } from "./shared-leases.ts";
import {
  checkKey,
  checkRecord,
  compareKeys,
  defaultListLimit,
  type ListOptions,
  listRules,
  type Store,
  type StoreOptions,
  StoreRecord,
  storeKinds,
  type WriteOptions,
  withNullNames,
} from "./store.ts";

/** Selects the keys under which a `PortalStore` keeps its records. */
export interface PortalStoreOptions extends StoreOptions {
  /** The prefix of all keys. Default "/micro/store/". */
  readonly prefix?: string;
}

/** The client and clock of a `PortalStore`. */
export interface PortalStoreDependencies {
  /** The store's client. Closing the PortalStore does not close it. */
  readonly client: KeyspaceClient;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

const rules = new ComponentRules<PortalStoreOptions & CommonOptions>(
  "a PortalStore",
  { prefix: Kind.text, ...storeKinds, ...commonKinds },
  { ttlMs: hint("pass it to write") },
);

/** A store in Portal or etcd that all instances of a service share. */
export class PortalStore implements Store {
  readonly name = "portal";
  readonly #options: PortalStoreOptions & PortalStoreDependencies;
  readonly #client: KeyspaceClient;
  readonly #leases: SharedLeases;

  constructor(
    client: KeyspaceClient,
    options?: PortalStoreOptions & Omit<PortalStoreDependencies, "client">,
  );
  /** @deprecated Use `new PortalStore(client, options)`. */
  constructor(options: PortalStoreOptions, dependencies: PortalStoreDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("client", withNullNames(first), withNullNames(second));
    const { prefix = "/micro/store/", service = "default", table = "default" } = options;
    this.#options = options;

    const tablePrefix = `${prefix}${encodeURIComponent(service)}/${encodeURIComponent(table)}/`;
    this.#client = options.client.namespace(tablePrefix);
    const { clock = systemClock } = options;
    this.#leases = new SharedLeases({ client: this.#client, clock });
  }

  async read(key: string): Promise<StoreRecord | undefined> {
    checkKey(key);
    const found = await this.#client.get(key);
    return found && new StoreRecord(key, Uint8Array.from(found.value));
  }

  async write(key: string, value: Bytes, options: WriteOptions = {}): Promise<void> {
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    const { bytes, ttlMs } = checkRecord(key, value, withoutIndex(options, arguments[3]));
    if (ttlMs === undefined) {
      await this.#client.put(key, bytes);
      return;
    }
    await this.#leases.write(ttlMs, (lease) => this.#client.put(key, bytes, { lease }));
  }

  async delete(key: string): Promise<void> {
    checkKey(key);
    await this.#client.delete(key);
  }

  async list(options: ListOptions = {}): Promise<readonly string[]> {
    return (await this.#find(options, true)).map(({ key }) => key);
  }

  records(options: ListOptions = {}): Promise<readonly StoreRecord[]> {
    return this.#find(options, false);
  }

  table(name: string): PortalStore {
    const { client, ...options } = this.#options;
    return new PortalStore(client, { ...options, table: name });
  }

  async close(): Promise<void> {}

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #find(options: ListOptions, keysOnly: boolean): Promise<readonly StoreRecord[]> {
    const {
      prefix: rawPrefix = "",
      suffix = "",
      after,
      limit = defaultListLimit,
    } = listRules.read(options);
    const prefix = String(rawPrefix);
    const found: StoreRecord[] = [];
    if (limit <= 0) return found;
    const isWithin = after !== undefined && compareKeys(after, prefix) >= 0;
    const range = { from: isWithin ? `${after}\0` : prefix, to: prefixEnd(toBytes(prefix)) };
    for await (const page of this.#client.kv.pages(range, { keysOnly })) {
      for (const { key: keyBytes, keyText: key, value } of page.kvs) {
        // A key that is not UTF-8 is not a record, and could not be read under its decoded name.
        if (!key.endsWith(suffix) || !isUtf8(keyBytes)) continue;
        found.push(new StoreRecord(key, Uint8Array.from(value)));
        if (found.length >= limit) return found;
      }
    }
    return found;
  }
}
