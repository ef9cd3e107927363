// State for services: records under keys, in tables of their own, that may expire. For what must change together, or
// only if nobody else has changed it, use the client's transactions.

import { toBytes } from "../../base/encoding/to-bytes.ts";
import { insteadOf } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { ttlOptions } from "../../base/options/ttl.ts";
import { validateText } from "../../base/options/validate-text.ts";
import { type Bytes, toText } from "../../client/bytes.ts";
import { mistake } from "../mistakes.ts";
import { PartRules } from "../part-rules.ts";

export interface StoreOptions {
  /** Services do not see each other's records. Default "default". */
  readonly service?: string;
  /** Default "default". */
  readonly table?: string;
}

export interface WriteOptions {
  /** It is gone after this time: never earlier, and a tenth or some seconds later at most. Default: it stays. */
  readonly ttlMs?: number;
}

export interface ListOptions {
  readonly prefix?: string;
  readonly suffix?: string;
  /** Default 1,000. */
  readonly limit?: number;
  /** Go on after this key: the last one of the list before. */
  readonly after?: string;
}

export class StoreRecord {
  readonly key: string;
  readonly value: Uint8Array;

  constructor(key: string, value: Uint8Array) {
    this.key = key;
    this.value = value;
  }

  /** The value as UTF-8. */
  get text(): string {
    return toText(this.value);
  }

  /** The value parsed as JSON. Throws a SyntaxError when it is not. */
  json<Value = unknown>(): Value {
    return JSON.parse(this.text) as Value;
  }
}

export interface Store {
  /** "memory", "file", "portal". */
  readonly name: string;
  /** Undefined when there is none, or not any more. */
  read(key: string): Promise<StoreRecord | undefined>;
  /** Resolves when it is kept. Text is UTF-8. */
  write(key: string, value: Bytes, options?: WriteOptions): Promise<void>;
  /** Resolves when it is gone; also when it never was there. */
  delete(key: string): Promise<void>;
  /** Keys, sorted. */
  list(options?: ListOptions): Promise<readonly string[]>;
  /** As `list`, with the values. */
  records(options?: ListOptions): Promise<readonly StoreRecord[]>;
  /** Another table of the same service; closed with this store. */
  table(name: string): Store;
  close(): Promise<void>;
}

const maxKeyCharacters = 1_024;
const maxValueBytes = 512 * 1024;
/** A hundred years: more means for ever, and no lease lasts much longer. */
const maxTtlMs = 100 * 365 * 24 * 60 * 60 * 1_000;
/** How many `list` gives when it is not told. */
export const listLimit = 1_000;

/** Numbers and ids of databases have a text. A promise has none: all who gave one would share a table. */
const name = {
  wanted: "a string",
  accepts: (value: unknown) => !/^\[object \w+\]$/.test(String(value)),
};

export const storeKinds = { service: name, table: name };

/** Records of a service or table that was given as null are stored under "null", not under the default. */
export function withNullNames<Options extends object | undefined>(options: Options): Options {
  const nulls = Object.keys(storeKinds).filter((key) => Reflect.get(Object(options), key) === null);
  return nulls.length === 0
    ? options
    : { ...options, ...Object.fromEntries(nulls.map((key) => [key, "null"])) };
}

export const listRules = new PartRules<ListOptions>("list", {
  prefix: name,
  suffix: name,
  after: Kind.text,
  limit: Kind.number,
});

const writeRules = new PartRules<WriteOptions>(
  "write",
  { ttlMs: Kind.timeout },
  { ttl: insteadOf("ttlMs"), ttlSeconds: insteadOf("ttlMs") },
);

/** A copy of the value's bytes, which its owner may change, and its time. Throws INVALID_ARGUMENT for what no store takes. */
export function checkRecord(
  key: string,
  value: Bytes,
  options: WriteOptions,
): { readonly bytes: Uint8Array; readonly ttlMs: number | undefined } {
  checkKey(key);
  if (typeof value === "string" && /\p{Surrogate}/u.test(value))
    throw mistake(`Cannot write ${key}: half a character is in its value; use toWellFormed()`);
  const bytes = toBytes(value, `Cannot write ${key}`);
  if (bytes.length > maxValueBytes) {
    const text = `Cannot write ${key}: it has ${bytes.length} bytes, ${maxValueBytes} are allowed. Divide it`;
    throw mistake(text);
  }

  const { ttlMs = Number.POSITIVE_INFINITY } = writeRules.read(ttlOptions(options));
  if (ttlMs > 0)
    return { bytes: new Uint8Array(bytes), ttlMs: ttlMs <= maxTtlMs ? ttlMs : undefined };
  const text = `Cannot write ${key} for ${ttlMs} ms: give a time above 0, or none`;
  throw mistake(text);
}

export function checkKey(key: string): void {
  validateText("A key", key, maxKeyCharacters);
}

/** Of sorted keys those that `options` asks for. */
export function choose(keys: Iterable<string>, options: ListOptions): string[] {
  const { prefix = "", suffix = "", after, limit = listLimit } = options;
  const chosen: string[] = [];
  for (const key of keys) {
    if (chosen.length >= limit) break;
    if (after !== undefined && compareKeys(key, after) <= 0) continue;
    if (key.startsWith(prefix) && key.endsWith(suffix)) chosen.push(key);
  }
  return chosen;
}

/** The order of their bytes, which is that of the stores. */
export function compareKeys(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
