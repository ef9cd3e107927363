// The `Metadata` class of grpc-js, and its conversion to and from the transport's headers. It may
// contain headers that the transport sets itself, because applications forward the metadata that
// they receive. Those headers are not sent.

import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http2";
import { Metadata as TransportMetadata } from "../grpc/metadata.ts";
import type { HeaderList } from "../http2/types.ts";

/** Bytes for a name that ends in "-bin", and printable ASCII text for any other. */
export type MetadataValue = string | Buffer;

/** Settings of a call that are attached to its metadata but are not sent. */
export interface MetadataOptions {
  /**
   * Makes the call wait for a connection instead of failing when there is none. The other options
   * have no effect, as in grpc-js.
   */
  waitForReady?: boolean;
  /** Accepted for compatibility, and has no effect. */
  idempotentRequest?: boolean;
  /** Accepted for compatibility, and has no effect. */
  cacheableRequest?: boolean;
  /** Accepted for compatibility, and has no effect. */
  corked?: boolean;
}

const namePattern = /^[:0-9a-z_.-]+$/;
const valuePattern = /^[ -~]*$/;

/** The headers or trailers of a call. */
export class Metadata {
  /**
   * The entries. The property is visible under grpc-js's name because tests compare metadata by its
   * properties and loggers read it.
   */
  readonly internalRepr = new Map<string, MetadataValue[]>();
  private options: MetadataOptions;
  #opaque: Map<string, unknown> | undefined;

  constructor(options: MetadataOptions = {}) {
    this.options = options;
  }

  /** Creates metadata from HTTP/2 headers, skipping pseudo-headers and invalid entries. */
  static fromHttp2Headers(headers: IncomingHttpHeaders): Metadata {
    const metadata = new Metadata();
    for (const [name, headerValue = []] of Object.entries(headers)) {
      if (name.startsWith(":")) continue;
      const texts = [headerValue].flat();
      const values = name.endsWith("-bin")
        ? texts.flatMap((text) => text.split(",")).map((text) => Buffer.from(text, "base64"))
        : texts;
      for (const value of values)
        if (findEntryError(name.toLowerCase(), value) === undefined) metadata.add(name, value);
    }
    return metadata;
  }

  /** Replaces the values of a key. Like `add`, it throws if the key or value is invalid. */
  set(key: string, value: MetadataValue): void {
    this.internalRepr.set(checkedName(key, value), [value]);
  }

  /** Appends a value to those of a key. Throws if the key or value is invalid. */
  add(key: string, value: MetadataValue): void {
    const name = checkedName(key, value);
    const values = this.internalRepr.get(name);
    if (values === undefined) this.internalRepr.set(name, [value]);
    else values.push(value);
  }

  /** Removes all values with this name, ignoring case. */
  remove(key: string): void {
    this.internalRepr.delete(key.toLowerCase());
  }

  /** Returns all values of a key, or an empty array if it has none. */
  get(key: string): MetadataValue[] {
    return this.internalRepr.get(key.toLowerCase()) ?? [];
  }

  /** Returns the first value of each key. */
  getMap(): Record<string, MetadataValue> {
    return byName(this, ([first]) => copyOf(first as MetadataValue));
  }

  /** Returns a copy whose entries, including binary values, are independent. */
  clone(): Metadata {
    const copy = new Metadata(this.options);
    for (const [name, values] of this.internalRepr) copy.internalRepr.set(name, values.map(copyOf));
    return copy;
  }

  /** Appends all entries of `other`, keeping the existing values. */
  merge(other: Metadata): void {
    for (const [name, values] of other.internalRepr)
      this.internalRepr.set(name, [...this.get(name), ...values]);
  }

  /** Replaces the options that were passed to the constructor. */
  setOptions(options: MetadataOptions): void {
    this.options = options;
  }

  /** Returns the options from the constructor or from `setOptions`. */
  getOptions(): MetadataOptions {
    return this.options;
  }

  /** Stores a local value that is never sent. */
  setOpaque(key: string, value: unknown): void {
    this.#opaque ??= new Map();
    this.#opaque.set(key, value);
  }

  /** Returns the local value that `setOpaque` stored, if any. */
  getOpaque(key: string): unknown {
    return this.#opaque?.get(key);
  }

  /** Returns the entries as headers for `node:http2`, with binary values in base64. */
  toHttp2Headers(): OutgoingHttpHeaders {
    const headers = byName(this, (values) =>
      values.length > 1 ? values.map(textOf) : textOf(values[0] as MetadataValue),
    );
    return Object.fromEntries(Object.entries(headers).filter(([name]) => !name.startsWith(":")));
  }

  /** Returns a plain object with all values of each key. */
  toJSON(): Record<string, MetadataValue[]> {
    return byName(this, (values) => values);
  }
}

/**
 * Returns whether `value` is metadata. It also accepts instances from the real grpc-js, which a
 * dependency of the application may still use.
 */
export function isMetadata(value: unknown): value is Metadata {
  return (value as Metadata | undefined)?.internalRepr instanceof Map;
}

/** The headers that grpc-js removes before the application sees a header list. */
const hiddenNames = {
  request: new Set([
    "accept-encoding",
    "content-type",
    "grpc-accept-encoding",
    "grpc-encoding",
    "grpc-timeout",
    "te",
  ]),
  response: new Set(["grpc-accept-encoding", "grpc-encoding"]),
  trailers: new Set(["grpc-message", "grpc-status"]),
};

/**
 * Converts a received header list, and drops the entries that `Metadata.add` would reject. String
 * values of the same key are joined, as node:http2 does for grpc-js.
 */
export function receivedMetadata(headers: HeaderList, kind: keyof typeof hiddenNames): Metadata {
  const metadata = new Metadata();
  const hidden = hiddenNames[kind];
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at] as string;
    const text = headers[at + 1] as string;
    if (name[0] === ":" || hidden.has(name) || !namePattern.test(name)) continue;
    if (name.endsWith("-bin")) {
      for (const part of text.split(",")) metadata.add(name, Buffer.from(part, "base64"));
      continue;
    }
    if (!valuePattern.test(text)) continue;
    const values = metadata.internalRepr.get(name);
    if (values === undefined) metadata.internalRepr.set(name, [text]);
    else if (name === "set-cookie") values.push(text);
    else if (!singleValueNames.has(name)) values[0] += (name === "cookie" ? "; " : ", ") + text;
  }
  return metadata;
}

/** The headers that matter to gRPC, among those of which node:http2 keeps only the first value. */
const singleValueNames: ReadonlySet<string> = new Set([
  "authorization",
  "content-type",
  "date",
  "host",
  "user-agent",
]);

/**
 * Converts metadata for sending. Returns undefined if it is empty, which lets the transport take
 * its fast path. Throws if the argument is not a `Metadata`.
 */
export function sentMetadata(
  metadata: Metadata | null | undefined,
  kind: "request" | "response",
): TransportMetadata | undefined {
  if (metadata === undefined || metadata === null) return undefined;
  if (!isMetadata(metadata)) throw new TypeError("Metadata must be made with new Metadata()");
  if (metadata.internalRepr.size === 0) return undefined;
  const headers: string[] = [];
  for (const [name, values] of metadata.internalRepr) {
    if (name === "user-agent" && kind === "request") continue;
    // Untyped programs also pass an array of strings, or undefined, as a value.
    for (const value of values.flat())
      if (value !== undefined) headers.push(name, textOf(value).trim());
  }
  const sent = TransportMetadata.fromHeaders(headers);
  // The transport reserves this name, but proxies route by it and grpc-js sends it.
  const host = kind === "request" ? metadata.internalRepr.get("host")?.[0] : undefined;
  if (host !== undefined) sent.appendUnchecked("host", textOf(host).trim());
  return sent;
}

function byName<Value>(
  metadata: Metadata,
  convert: (values: MetadataValue[]) => Value,
): Record<string, Value> {
  const filled = [...metadata.internalRepr].filter(([, values]) => values.length > 0);
  return Object.fromEntries(filled.map(([name, values]) => [name, convert(values)]));
}

function checkedName(key: string, value: MetadataValue): string {
  const name = key.toLowerCase();
  const problem = findEntryError(name, value);
  if (problem !== undefined) throw new Error(problem);
  return name;
}

/**
 * Returns why an entry is invalid, or undefined if it is valid. Numbers and similar values are
 * accepted and sent as text, because untyped programs pass them.
 */
function findEntryError(name: string, value: MetadataValue): string | undefined {
  if (!namePattern.test(name)) return `Metadata key "${name}" contains illegal characters`;
  if (value === undefined || value === null) return undefined;
  const isBytes = Buffer.isBuffer(value);
  if (name.endsWith("-bin"))
    return isBytes ? undefined : "keys that end with '-bin' must have Buffer values";
  if (isBytes) return "keys that don't end with '-bin' must have String values";
  return valuePattern.test(value)
    ? undefined
    : `Metadata string value "${value}" contains illegal characters`;
}

function copyOf(value: MetadataValue): MetadataValue {
  return Buffer.isBuffer(value) ? Buffer.from(value) : value;
}

function textOf(value: MetadataValue): string {
  return Buffer.isBuffer(value) ? value.toString("base64") : String(value);
}
