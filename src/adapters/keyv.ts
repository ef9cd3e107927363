// The entry point `portal-kv/keyv`, a storage adapter for Keyv 5 and 6.
//
// It has the interface of Keyv 5, which Keyv 6 wraps. Keyv 6 leaves namespaces to the adapter only
// if it has all of the batch methods. Without them, clearing a Keyv that has no namespace would
// clear every other one too.

import { invalidArgument } from "../client/errors.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import { ExpiringKeys, mapInGroups } from "./expiring-keys.ts";

/**
 * Stores the entries of one Keyv under `keyv/NAMESPACE/`. It never closes the client.
 *
 * ```ts
 * const cache = new Keyv(new KeyvPortal(client), { namespace: "pages" });
 * ```
 */
export class KeyvPortal {
  /** Keyv 5 offers `iterator` only for the dialects that it knows. */
  readonly opts = {
    /** Always "etcd". */
    dialect: "etcd",
  };
  /** Keyv sets this to its own namespace. */
  namespace: string | undefined = undefined;
  readonly #keys: ExpiringKeys;
  /** The namespaces of the Keyv instances that used this adapter before the current one. */
  readonly #earlierNamespaces = new Set<string>();
  #isKeyv6 = false;

  constructor(client: KeyspaceClient) {
    this.#keys = new ExpiringKeys(client, "keyv/");
  }

  /** @internal Only Keyv 6 reads this, to learn whether it has to wrap the adapter. */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    return undefined;
  }

  /** Each Keyv calls this before it sets `namespace`. There are no events, because calls reject. */
  on(_event: string, _listener: (...values: never[]) => void): this {
    if (this.namespace !== undefined) this.#earlierNamespaces.add(this.namespace);
    return this;
  }

  /**
   * Reads the text that Keyv stored. Resolves to undefined if the key is missing or has expired.
   */
  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.#keys.get(this.#prefix + key))?.value.toString() as Value | undefined;
  }

  /** Calls `get` for each key, and returns the results in the same order. */
  getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return mapInGroups(keys, (key) => this.get<Value>(key));
  }

  /** Resolves to true if the key exists and has not expired. */
  async has(key: string): Promise<boolean> {
    return (await this.#keys.get(this.#prefix + key)) !== undefined;
  }

  /** Calls `has` for each key, and returns the results in the same order. */
  hasMany(keys: string[]): Promise<boolean[]> {
    return mapInGroups(keys, (key) => this.has(key));
  }

  /** Stores a serialized value and resolves to true. Without `ttlMs`, the entry does not expire. */
  async set(key: string, value: string, ttlMs?: number): Promise<boolean> {
    await this.#keys.set(this.#prefix + key, value, ttlMs ?? Number.POSITIVE_INFINITY);
    return true;
  }

  /** Calls `set` for each entry. The entries are not written atomically. */
  setMany(
    entries: {
      /** The key within the namespace. */
      key: string;
      /** The value, already serialized. */
      value: string;
      /** The time to live in milliseconds. By default, the entry does not expire. */
      ttl?: number;
    }[],
    // biome-ignore lint/suspicious/noExplicitAny: Keyv 5 declares void, but returns this array of booleans
  ): Promise<any> {
    return mapInGroups(entries, ({ key, value, ttl }) => this.set(key, value, ttl));
  }

  /** Deletes an entry. Resolves to true if it existed. */
  delete(key: string): Promise<boolean> {
    return this.#keys.delete(this.#prefix + key);
  }

  /** Resolves to true if all of the keys existed. Keyv 6 receives one result for each key instead. */
  async deleteMany(keys: string[]): Promise<boolean> {
    const existed = await mapInGroups(keys, (key) => this.delete(key));
    return this.#isKeyv6 ? (existed as never) : existed.every(Boolean);
  }

  /**
   * Deletes the namespace's entries. Rejects if several namespaces share this adapter, because Keyv
   * does not say which to clear.
   */
  async clear(): Promise<void> {
    if ([...this.#earlierNamespaces].some((earlier) => earlier !== this.namespace))
      throw invalidArgument("Cannot clear a KeyvPortal that namespaces share: create one for each");
    await this.#keys.clear(this.#prefix);
  }

  /** Yields the key and the serialized value of every entry in the namespace. */
  async *iterator(): AsyncGenerator<[string, string], void> {
    for await (const [key, value] of this.#keys.entries(this.#prefix)) yield [key, String(value)];
  }

  /** The escaping keeps the namespace "a/b" out of the namespace "a". */
  get #prefix(): string {
    return `${encodeURIComponent(this.namespace ?? "")}/`;
  }
}
