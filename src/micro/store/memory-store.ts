// A size-limited Store in the memory of one process. Its records are lost when the process exits.
// Users of the same object or its tables share the records.

import { Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Bytes } from "../../client/bytes.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { ComponentRules } from "../component-rules.ts";
import {
  checkKey,
  checkRecord,
  compareKeys,
  type ListOptions,
  listRules,
  type Store,
  type StoreOptions,
  StoreRecord,
  selectKeys,
  storeKinds,
  type WriteOptions,
  withNullNames,
} from "./store.ts";

/** The table and size limit of a `MemoryStore`. */
export interface MemoryStoreOptions extends Pick<StoreOptions, "table"> {
  /** Maximum total size of the keys and values in all tables. Default 64 MiB. */
  readonly bytesMax?: number;
}

interface Entry {
  readonly record: StoreRecord;
  readonly expiresAtMs: number;
}

/** The state shared by all tables of a store. */
interface Shared {
  readonly tables: Map<string, Map<string, Entry>>;
  readonly bytesMax: number;
  readonly clock: Clock;
  bytes: number;
}

const rules = new ComponentRules<MemoryStoreOptions & StoreOptions>("a MemoryStore", {
  bytesMax: Kind.number,
  ...storeKinds,
});

/** A size-limited store in the memory of one process. */
export class MemoryStore implements Store {
  readonly name = "memory";
  readonly #shared: Shared;
  readonly #records: Map<string, Entry>;

  constructor(
    options?: MemoryStoreOptions,
    dependencies?: {
      /** A replacement for the system clock, intended for tests. */
      readonly clock?: Clock;
    },
  );
  /** @internal */
  constructor(options: MemoryStoreOptions, dependencies: { readonly shared: Shared });
  constructor(
    options: MemoryStoreOptions = {},
    dependencies: { readonly clock?: Clock; readonly shared?: Shared } = {},
  ) {
    const { table = "default", bytesMax = 64 * 1024 * 1024 } = rules.read(withNullNames(options));
    const { clock = systemClock } = dependencies;
    this.#shared = dependencies.shared ?? { tables: new Map(), bytesMax, clock, bytes: 0 };
    this.#records = this.#shared.tables.get(table) ?? new Map();
    this.#shared.tables.set(table, this.#records);
  }

  async read(key: string): Promise<StoreRecord | undefined> {
    if (key && typeof key !== "string") checkKey(key);
    const entry = this.#records.get(key);
    if (entry && entry.expiresAtMs > this.#shared.clock.now()) return copyOf(entry.record);
    this.#remove(key);
    return undefined;
  }

  async write(key: string, value: Bytes, options: WriteOptions = {}): Promise<void> {
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    const { bytes, ttlMs } = checkRecord(key, value, withoutIndex(options, arguments[3]));
    const shared = this.#shared;
    if (!this.#fits(key, bytes)) {
      for (const records of shared.tables.values()) this.#dropExpired(records);
    }
    if (!this.#fits(key, bytes)) {
      const text = `Cannot write ${key}: the store holds ${shared.bytes} of at most ${shared.bytesMax} bytes. Delete records, or raise bytesMax`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#remove(key);
    shared.bytes += sizeOf(key, bytes);
    const expiresAtMs = shared.clock.now() + (ttlMs ?? Number.POSITIVE_INFINITY);
    this.#records.set(key, { record: new StoreRecord(key, bytes), expiresAtMs });
  }

  async delete(key: string): Promise<void> {
    checkKey(key);
    this.#remove(key);
  }

  async list(options: ListOptions = {}): Promise<readonly string[]> {
    this.#dropExpired();
    return selectKeys([...this.#records.keys()].sort(compareKeys), listRules.read(options));
  }

  async records(options: ListOptions = {}): Promise<readonly StoreRecord[]> {
    const keys = await this.list(options);
    return keys.flatMap((key) => {
      const entry = this.#records.get(key);
      return entry ? copyOf(entry.record) : [];
    });
  }

  table(name: string): MemoryStore {
    return new MemoryStore({ table: name }, { shared: this.#shared });
  }

  async close(): Promise<void> {}

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Reports whether the store stays within its limit if `bytes` replaces the key's value. */
  #fits(key: string, bytes: Uint8Array): boolean {
    const growth = sizeOf(key, bytes) - sizeOf(key, this.#records.get(key)?.record.value);
    return this.#shared.bytes + growth <= this.#shared.bytesMax;
  }

  #remove(key: string, records = this.#records): void {
    const entry = records.get(key);
    if (!entry) return;
    records.delete(key);
    this.#shared.bytes -= sizeOf(key, entry.record.value);
  }

  #dropExpired(records = this.#records): void {
    const now = this.#shared.clock.now();
    for (const [key, { expiresAtMs }] of records)
      if (expiresAtMs <= now) this.#remove(key, records);
  }
}

/** Copies a record, so that a reader cannot modify the stored bytes. */
function copyOf({ key, value }: StoreRecord): StoreRecord {
  return new StoreRecord(key, Uint8Array.from(value));
}

function sizeOf(key: string, value: Uint8Array | undefined): number {
  return value === undefined ? 0 : key.length + value.length;
}
