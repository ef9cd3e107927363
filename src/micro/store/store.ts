// The Store interface: key-value records for a service, grouped in tables, with optional expiry.
// For atomic or conditional updates, use the client's transactions instead.

import { toBytes } from "../../base/encoding/to-bytes.ts";
import { insteadOf, Kind } from "../../base/options/option-rules.ts";
import { validateText } from "../../base/options/validate-text.ts";
import { type Bytes, parseJson, toText } from "../../client/bytes.ts";
import { ComponentRules } from "../component-rules.ts";
import { usageError } from "../usage-error.ts";

/** Selects the set of records that a store reads and writes. */
export interface StoreOptions {
  /**
   * The namespace that isolates this service's records from those of other services. Default
   * "default".
   */
  readonly service?: string;
  /** The table within the service. Default "default". */
  readonly table?: string;
}

/** Controls the expiry of a record. */
export interface WriteOptions {
  /**
   * The record's time to live, in milliseconds. It never expires early, but may expire up to 10% or
   * a few seconds late. Default: no expiry.
   */
  readonly ttlMs?: number;
}

/** Filters and pages the results of `Store.list` and `Store.records`. */
export interface ListOptions {
  /** Lists only keys that start with this text. */
  readonly prefix?: string;
  /** Lists only keys that end with this text. */
  readonly suffix?: string;
  /** Maximum number of results. Default 1,000. */
  readonly limit?: number;
  /** Lists only keys after this one. Pass the last key of the previous page. */
  readonly after?: string;
}

/** A key and its value, as a `Store` returns them. */
export class StoreRecord {
  /** The key within its table. */
  readonly key: string;
  /** The stored bytes. */
  readonly value: Uint8Array;

  constructor(key: string, value: Uint8Array) {
    this.key = key;
    this.value = value;
  }

  /** The value decoded as UTF-8. */
  get text(): string {
    return toText(this.value);
  }

  /** Parses the value as JSON. Throws a SyntaxError if it is not valid JSON. */
  json<Value = unknown>(): Value {
    return parseJson(this.value) as Value;
  }
}

/**
 * Key-value records for a service, grouped in tables, with optional expiry. For atomic or
 * conditional updates, use the client's transactions instead.
 */
export interface Store {
  /** The name of the implementation, such as "memory", "file" or "portal". */
  readonly name: string;
  /** Returns a record, or undefined if it does not exist or has expired. */
  read(key: string): Promise<StoreRecord | undefined>;
  /** Writes a record and resolves once it is stored. A string is encoded as UTF-8. */
  write(key: string, value: Bytes, options?: WriteOptions): Promise<void>;
  /** Deletes a record. Succeeds even if it does not exist. */
  delete(key: string): Promise<void>;
  /** Returns the matching keys in sorted order. */
  list(options?: ListOptions): Promise<readonly string[]>;
  /** Like `list`, but returns the records with their values. */
  records(options?: ListOptions): Promise<readonly StoreRecord[]>;
  /** Returns another table of the same service. It does not need to be closed separately. */
  table(name: string): Store;
  /** Releases the store's resources without deleting records. The built-in stores hold none. */
  close(): Promise<void>;
}

const maxKeyCharacters = 1_024;
const maxValueBytes = 512 * 1024;
/** One hundred years. A longer TTL means no expiry, because a lease cannot last much longer. */
const maxTtlMs = 100 * 365 * 24 * 60 * 60 * 1_000;
/** The default limit of `list`. */
export const defaultListLimit = 1_000;

/**
 * Accepts any value with a meaningful string form, such as a number or a database id. Values such
 * as promises are rejected, because they would all map to the same name.
 */
const name = {
  wanted: "a string",
  accepts: (value: unknown) => !/^\[object \w+\]$/.test(String(value)),
};

export const storeKinds = { service: name, table: name };

/**
 * Replaces a null `service` or `table` with "null". Their records are stored under that name, not
 * under the default.
 */
export function withNullNames<Options extends object | undefined>(options: Options): Options {
  const nulls = Object.keys(storeKinds).filter((key) => Reflect.get(Object(options), key) === null);
  return nulls.length === 0
    ? options
    : { ...options, ...Object.fromEntries(nulls.map((key) => [key, "null"])) };
}

export const listRules = new ComponentRules<ListOptions>("list", {
  prefix: name,
  suffix: name,
  after: Kind.text,
  limit: Kind.number,
});

const writeRules = new ComponentRules<WriteOptions>(
  "write",
  { ttlMs: Kind.timeout },
  { ttl: insteadOf("ttlMs") },
);

/**
 * Validates a write and returns its TTL and a private copy of the value. Throws INVALID_ARGUMENT if
 * it is invalid.
 */
export function checkRecord(
  key: string,
  value: Bytes,
  options: WriteOptions,
): { readonly bytes: Uint8Array; readonly ttlMs: number | undefined } {
  checkKey(key);
  if (typeof value === "string" && /\p{Surrogate}/u.test(value))
    throw usageError(
      `Cannot write ${key}: its value contains a lone surrogate; use toWellFormed()`,
    );
  const bytes = toBytes(value, `Cannot write ${key}`);
  if (bytes.length > maxValueBytes) {
    const text = `Cannot write ${key}: it has ${bytes.length} bytes, but only ${maxValueBytes} are allowed. Split it into several records`;
    throw usageError(text);
  }

  const { ttlMs = Number.POSITIVE_INFINITY } = writeRules.read(options);
  if (ttlMs > 0)
    return { bytes: new Uint8Array(bytes), ttlMs: ttlMs <= maxTtlMs ? ttlMs : undefined };
  const text = `Cannot write ${key} for ${ttlMs} ms: use a ttlMs above 0, or omit it`;
  throw usageError(text);
}

export function checkKey(key: string): void {
  validateText("A key", key, maxKeyCharacters);
}

/** Returns the keys that match `options`. `keys` must be sorted. */
export function selectKeys(keys: Iterable<string>, options: ListOptions): string[] {
  const { prefix = "", suffix = "", after, limit = defaultListLimit } = options;
  const chosen: string[] = [];
  for (const key of keys) {
    if (chosen.length >= limit) break;
    if (after !== undefined && compareKeys(key, after) <= 0) continue;
    if (key.startsWith(prefix) && key.endsWith(suffix)) chosen.push(key);
  }
  return chosen;
}

/** Compares keys by their UTF-8 bytes, as Portal and etcd do. */
export function compareKeys(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
