// Metadata holds the application's headers and trailers of a call. It rejects names and values that
// HTTP/2 cannot carry, and names that gRPC reserves. A name that ends in "-bin" has binary values,
// and all other values are printable ASCII. The values of one name keep their order.

import { Status, StatusError } from "../../base/status.ts";
import type { HeaderList } from "../http2/types.ts";

/** Bytes for a name that ends in "-bin", and printable ASCII text for any other. */
export type MetadataValue = string | Uint8Array;

/** Metadata as a plain object: `{ "x-id": "1", "trace-bin": bytes, "x-many": ["a", "b"] }`. */
export type MetadataInit = Readonly<Record<string, MetadataValue | readonly MetadataValue[]>>;

/**
 * Any accepted form of metadata. The iterable form covers a Map, fetch's `Headers` and an array of
 * pairs.
 */
export type MetadataLike =
  | Metadata
  | MetadataInit
  | Iterable<readonly [name: string, value: MetadataValue | readonly MetadataValue[]]>;

const namePattern = /^[0-9a-z_.-]+$/;
const valuePattern = /^[\x20-\x7e]*$/;

/**
 * Headers that belong to the transport. They are hidden from received metadata and cannot be set.
 */
const transportNames: ReadonlySet<string> = new Set([
  "connection",
  "content-length",
  "content-type",
  "grpc-accept-encoding",
  "grpc-encoding",
  "grpc-message",
  "grpc-status",
  "grpc-timeout",
  "host",
  "keep-alive",
  "proxy-connection",
  "te",
  "transfer-encoding",
  "upgrade",
]);

/** The application's headers or trailers of a call. */
export class Metadata {
  /** Alternating names and values. */
  #entries: MetadataValue[] = [];

  /** Throws a StatusError INTERNAL if a name or value is invalid. */
  constructor(init?: MetadataLike) {
    if (init === undefined) return;
    for (const [name, value] of entriesOf(init)) {
      if (Array.isArray(value)) for (const one of value) this.append(name, one);
      else if (value !== undefined) this.append(name, value as MetadataValue);
    }
  }

  /**
   * Returns the argument if it is already a Metadata, and converts it otherwise. Throws like the
   * constructor.
   */
  static from(init: MetadataLike): Metadata {
    return init instanceof Metadata ? init : new Metadata(init);
  }

  /**
   * Extracts the metadata from a received header list, omitting pseudo-headers and transport
   * headers.
   */
  static fromHeaders(headers: HeaderList): Metadata {
    const metadata = new Metadata();
    const entries = metadata.#entries;
    for (let i = 0; i + 1 < headers.length; i += 2) {
      const name = headers[i] as string;
      if (name.charCodeAt(0) === 0x3a || transportNames.has(name)) continue;
      const value = headers[i + 1] as string;
      if (!name.endsWith("-bin")) {
        entries.push(name, value);
        continue;
      }
      // Several values of one binary header may arrive joined by commas.
      for (const part of value.split(",")) entries.push(name, decodeBinary(part));
    }
    return metadata;
  }

  /** @internal Adds a header without validating it, even one that the transport reserves. */
  appendUnchecked(name: string, value: string): void {
    this.#entries.push(name, value);
  }

  /** Returns the first value of `name`, or undefined if there is none. */
  get(name: `${string}-bin`): Uint8Array | undefined;
  /** Returns the first text value of `name`, or undefined if there is none. */
  get(name: string): string | undefined;
  get(name: string): MetadataValue | undefined {
    const wanted = name.toLowerCase();
    for (let i = 0; i < this.#entries.length; i += 2) {
      if (this.#entries[i] === wanted) return this.#entries[i + 1];
    }
    return undefined;
  }

  /** Returns the binary values of `name`, in the order in which they were added. */
  getAll(name: `${string}-bin`): Uint8Array[];
  /** Returns the text values of `name`, in the order in which they were added. */
  getAll(name: string): string[];
  getAll(name: string): MetadataValue[] {
    const wanted = name.toLowerCase();
    const values: MetadataValue[] = [];
    for (let i = 0; i < this.#entries.length; i += 2) {
      if (this.#entries[i] === wanted) values.push(this.#entries[i + 1] as MetadataValue);
    }
    return values;
  }

  /** Replaces all values of `name`. */
  set(name: string, value: MetadataValue): void {
    this.delete(name);
    this.append(name, value);
  }

  /** Adds a value. Throws a StatusError INTERNAL if the name or value is invalid. */
  append(name: string, value: MetadataValue): void {
    const lower = name.toLowerCase();
    checkEntry(lower, value);
    this.#entries.push(lower, value);
  }

  /** Removes all values with this name, ignoring case. */
  delete(name: string): void {
    const unwanted = name.toLowerCase();
    const entries = this.#entries;
    let kept = 0;
    for (let i = 0; i < entries.length; i += 2) {
      if (entries[i] === unwanted) continue;
      entries[kept++] = entries[i] as string;
      entries[kept++] = entries[i + 1] as MetadataValue;
    }
    entries.length = kept;
  }

  /** Appends all entries of `other`. */
  merge(other: Metadata): void {
    // Iterate over a copy, because `other` may be this object.
    for (const value of [...other.#entries]) this.#entries.push(value);
  }

  /** Returns a copy with its own list of entries. The bytes of binary values are shared. */
  clone(): Metadata {
    const copy = new Metadata();
    copy.#entries = this.#entries.slice();
    return copy;
  }

  /** True if there are no entries. */
  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /** Yields one pair for each value, so a name can appear several times. */
  *[Symbol.iterator](): IterableIterator<[name: string, value: MetadataValue]> {
    for (let i = 0; i < this.#entries.length; i += 2) {
      yield [this.#entries[i] as string, this.#entries[i + 1] as MetadataValue];
    }
  }

  /** Appends the entries to a header list, with binary values encoded as base64. */
  appendTo(headers: string[]): void {
    for (let i = 0; i < this.#entries.length; i += 2) {
      const value = this.#entries[i + 1] as MetadataValue;
      headers.push(
        this.#entries[i] as string,
        typeof value === "string" ? value : encodeBinary(value),
      );
    }
  }
}

function entriesOf(init: MetadataLike): Iterable<readonly [string, unknown]> {
  // Plain JavaScript callers can pass a value of any type.
  if (typeof init !== "object" || init === null || init instanceof Promise) {
    throw invalidMetadata(
      `metadata cannot be ${describeType(init)}: pass a plain object or a Metadata`,
    );
  }
  if (!(Symbol.iterator in init)) return Object.entries(init);
  const pairs = [...(init as Iterable<readonly [string, unknown]>)];
  const isPair = (pair: unknown) =>
    Array.isArray(pair) && pair.length === 2 && typeof pair[0] === "string";
  if (pairs.every(isPair)) return pairs;
  throw invalidMetadata("a metadata list must contain only [name, value] pairs");
}

function checkEntry(name: string, value: MetadataValue): void {
  if (!namePattern.test(name)) {
    const form = 'names may contain only letters, digits, "_", "." and "-"';
    throw invalidMetadata(`metadata name ${JSON.stringify(name)} is not allowed: ${form}`);
  }
  if (transportNames.has(name)) {
    throw invalidMetadata(
      `metadata name ${JSON.stringify(name)} is not allowed: it is reserved by gRPC`,
    );
  }
  const isBinary = name.endsWith("-bin");
  if (isBinary ? !ArrayBuffer.isView(value) : typeof value !== "string") {
    const form = isBinary ? "bytes (a Uint8Array)" : "a string";
    const text = `metadata ${JSON.stringify(name)} takes ${form} or an array of them`;
    throw invalidMetadata(`${text}, not ${describeType(value)}`);
  }
  if (typeof value === "string" && !valuePattern.test(value)) {
    throw invalidMetadata(
      `header key "${name}" contains value with non-printable ASCII characters`,
    );
  }
}

function invalidMetadata(text: string): StatusError {
  return new StatusError(Status.INTERNAL, text);
}

/** Describes a value's type for an error message. */
function describeType(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  return typeof value === "object"
    ? `a ${value.constructor?.name ?? "Object"}`
    : `a ${typeof value}`;
}

function encodeBinary(value: Uint8Array): string {
  const text = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("base64");
  const padding = text.endsWith("==") ? 2 : text.endsWith("=") ? 1 : 0;
  return padding === 0 ? text : text.slice(0, -padding);
}

/** Decodes base64 with or without padding. Invalid characters are skipped. */
function decodeBinary(text: string): Uint8Array {
  return Buffer.from(text, "base64");
}
