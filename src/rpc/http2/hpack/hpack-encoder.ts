// The HPACK encoder (RFC 7541). The peer's decoder mirrors the dynamic table, so blocks must be
// sent in the order in which they were encoded.
//
// Fields that vary between requests are not indexed. Constant fields therefore keep their indexes,
// and the cached encodings of prepared lists stay valid.

import { assert } from "../../../base/assert.ts";
import { defaultTableBytes } from "../frames.ts";
import { PreparedHeaderList } from "../prepared-headers.ts";
import type { HeaderList, PreparedHeaders } from "../types.ts";
import { huffmanEncode, huffmanLength } from "./huffman.ts";
import {
  fieldKey,
  staticIndexByField,
  staticIndexByName,
  staticTableLength,
} from "./static-table.ts";

const entryOverheadBytes = 32;
const maxSizeUpdateBytes = 12;
const maxFieldOverheadBytes = 16;
/** Longer values are not indexed, because they would take too much of the dynamic table. */
const maxIndexedValueBytes = 512;

const indexedField = 0x80;
const literalWithIndexing = 0x40;
const tableSizeUpdate = 0x20;
const literalNeverIndexed = 0x10;
const literalWithoutIndexing = 0x00;

/**
 * Sensitive fields. They are sent as never-indexed literals, so intermediaries must not index them
 * either.
 */
const neverIndexedNames = new Set(["authorization", "cookie", "proxy-authorization", "set-cookie"]);
/** Fields whose values differ on most requests, and which are therefore not indexed. */
const volatileNames = new Set([
  "connect-timeout-ms",
  "content-length",
  "date",
  "grpc-message",
  "grpc-status-details-bin",
  "grpc-timeout",
  "traceparent",
]);

/** An encoded header block in bytes[0, length). It is valid until the next call to the encoder. */
export interface EncodedBlock {
  readonly bytes: Buffer;
  readonly length: number;
}

class CachedBlock implements EncodedBlock {
  bytes = Buffer.alloc(0);
  length = 0;
  generation = -1;
}

export class HpackEncoder implements EncodedBlock {
  /** The output of the last `encode`. */
  bytes = Buffer.allocUnsafeSlow(256);
  length = 0;

  readonly #tableBytesLimit: number;
  #maxTableBytes: number;
  #tableBytes = 0;
  /** The smallest table size set since the last block, or -1 if the size has not changed. */
  #pendingShrinkBytes = -1;
  #sizeChanged = false;
  /** The dynamic table, oldest entry first. Entry i has the absolute index #dropped + i. */
  #entries: { readonly name: string; readonly key: string; readonly bytes: number }[] = [];
  #dropped = 0;
  readonly #byField = new Map<string, number>();
  readonly #byName = new Map<string, number>();
  /**
   * The fields of the previous list, by position. Most fields repeat, and reusing a key string
   * avoids hashing it again.
   */
  readonly #lastFields: { readonly name: string; readonly value: string; readonly key: string }[] =
    [];
  /** Incremented whenever the dynamic table changes, which invalidates cached blocks. */
  #generation = 0;

  #lastPrepared: PreparedHeaders | undefined = undefined;
  #lastCached: CachedBlock | undefined = undefined;
  readonly #prepared = new WeakMap<PreparedHeaders, CachedBlock>();

  /** `tableBytesLimit` caps the size of the dynamic table, even if the peer allows more. */
  constructor(tableBytesLimit: number) {
    this.#tableBytesLimit = tableBytesLimit;
    this.#maxTableBytes = defaultTableBytes;
    if (tableBytesLimit < defaultTableBytes) this.setTableBytes(tableBytesLimit);
  }

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE. */
  setTableBytes(allowedBytes: number): void {
    const bytes = Math.min(allowedBytes, this.#tableBytesLimit);
    if (bytes === this.#maxTableBytes) return;
    this.#pendingShrinkBytes =
      this.#pendingShrinkBytes < 0 ? bytes : Math.min(this.#pendingShrinkBytes, bytes);
    this.#sizeChanged = true;
    this.#maxTableBytes = bytes;
    this.#evictTo(bytes);
    this.#generation++;
  }

  encodeAny(headers: HeaderList | PreparedHeaders): EncodedBlock {
    if (headers instanceof PreparedHeaderList) return this.encodePrepared(headers);
    return this.encode(headers as HeaderList);
  }

  /**
   * Encodes a prepared list. After the first use, this usually returns the same few cached bytes.
   */
  encodePrepared(prepared: PreparedHeaders): EncodedBlock {
    let cached = prepared === this.#lastPrepared ? this.#lastCached : this.#prepared.get(prepared);
    if (cached !== undefined && cached.generation === this.#generation) {
      this.#lastPrepared = prepared;
      this.#lastCached = cached;
      return cached;
    }
    const generation = this.#generation;
    const sizeChanged = this.#sizeChanged;
    const block = this.encode(prepared.list);
    if (sizeChanged || generation !== this.#generation) return block;
    if (cached === undefined) {
      cached = new CachedBlock();
      this.#prepared.set(prepared, cached);
    }
    cached.bytes = Buffer.from(block.bytes.subarray(0, block.length));
    cached.length = block.length;
    cached.generation = generation;
    return cached;
  }

  encode(list: HeaderList): EncodedBlock {
    assert(list.length % 2 === 0, "a header list must alternate names and values");
    let maxBytes = maxSizeUpdateBytes;
    for (let i = 0; i < list.length; i++) {
      maxBytes += (list[i] as string).length + maxFieldOverheadBytes;
    }
    if (this.bytes.length < maxBytes) this.bytes = Buffer.allocUnsafeSlow(maxBytes * 2);
    this.length = 0;
    if (this.#sizeChanged) this.#writeSizeUpdates();
    for (let i = 0; i < list.length; i += 2) {
      this.#field(list[i] as string, list[i + 1] as string, i / 2);
    }
    return this;
  }

  #writeSizeUpdates(): void {
    if (this.#pendingShrinkBytes < this.#maxTableBytes) {
      this.#integer(tableSizeUpdate, 5, this.#pendingShrinkBytes);
    }
    this.#integer(tableSizeUpdate, 5, this.#maxTableBytes);
    this.#sizeChanged = false;
    this.#pendingShrinkBytes = -1;
  }

  #field(name: string, value: string, position: number): void {
    if (neverIndexedNames.has(name)) return this.#literal(literalNeverIndexed, 4, name, value);
    let last = this.#lastFields[position];
    if (last?.name !== name || last.value !== value) {
      last = { name, value, key: fieldKey(name, value) };
      this.#lastFields[position] = last;
    }
    const { key } = last;
    const staticIndex = staticIndexByField.get(key);
    if (staticIndex !== undefined) return this.#integer(indexedField, 7, staticIndex);
    const dynamic = this.#byField.get(key);
    if (dynamic !== undefined) return this.#integer(indexedField, 7, this.#wireIndex(dynamic));
    const size = name.length + value.length + entryOverheadBytes;
    if (
      volatileNames.has(name) ||
      value.length > maxIndexedValueBytes ||
      size > this.#maxTableBytes
    ) {
      return this.#literal(literalWithoutIndexing, 4, name, value);
    }
    this.#literal(literalWithIndexing, 6, name, value);
    this.#insert(name, key, size);
  }

  #literal(pattern: number, prefixBits: number, name: string, value: string): void {
    let index = staticIndexByName.get(name);
    if (index === undefined) {
      const dynamic = this.#byName.get(name);
      if (dynamic !== undefined) index = this.#wireIndex(dynamic);
    }
    this.#integer(pattern, prefixBits, index ?? 0);
    if (index === undefined) this.#string(name);
    this.#string(value);
  }

  #string(text: string): void {
    const coded = huffmanLength(text);
    if (coded < text.length) {
      this.#integer(0x80, 7, coded);
      this.length = huffmanEncode(text, this.bytes, this.length);
    } else {
      this.#integer(0, 7, text.length);
      this.bytes.write(text, this.length, "latin1");
      this.length += text.length;
    }
  }

  #integer(pattern: number, prefixBits: number, value: number): void {
    const maxPrefix = (1 << prefixBits) - 1;
    if (value < maxPrefix) {
      this.bytes[this.length++] = pattern | value;
      return;
    }
    this.bytes[this.length++] = pattern | maxPrefix;
    let rest = value - maxPrefix;
    while (rest >= 0x80) {
      this.bytes[this.length++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    this.bytes[this.length++] = rest;
  }

  #wireIndex(absolute: number): number {
    return staticTableLength + this.#dropped + this.#entries.length - absolute;
  }

  #insert(name: string, key: string, bytes: number): void {
    this.#generation++;
    this.#evictTo(this.#maxTableBytes - bytes);
    const absolute = this.#dropped + this.#entries.length;
    this.#entries.push({ name, key, bytes });
    this.#byField.set(key, absolute);
    this.#byName.set(name, absolute);
    this.#tableBytes += bytes;
  }

  #evictTo(bytes: number): void {
    let evicted = 0;
    while (evicted < this.#entries.length && this.#tableBytes > bytes) {
      const entry = this.#entries[evicted] as { name: string; key: string; bytes: number };
      const absolute = this.#dropped + evicted;
      if (this.#byField.get(entry.key) === absolute) this.#byField.delete(entry.key);
      if (this.#byName.get(entry.name) === absolute) this.#byName.delete(entry.name);
      this.#tableBytes -= entry.bytes;
      evicted++;
    }
    if (evicted === 0) return;
    this.#entries = this.#entries.slice(evicted);
    this.#dropped += evicted;
  }
}
