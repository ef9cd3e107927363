// The HPACK decoder (RFC 7541). The peer's encoder controls the dynamic table, so every header
// block of a connection must pass through `decode` in order, even if its stream is refused.
//
// Blocks that do not modify the table are cached. The same bytes with the same table state return
// the same `HeaderBlock`.

import { defaultTableBytes } from "../frames.ts";
import type { HeaderList } from "../types.ts";
import { huffmanDecode, maxHuffmanDecodedBytes } from "./huffman.ts";
import { staticNames, staticTableLength, staticValues } from "./static-table.ts";

const entryOverheadBytes = 32;
const cacheSlots = 64;
const maxCachedBlockBytes = 192;
const maxKeptScratchBytes = 16 << 10;
/**
 * A header list larger than this multiple of the limit is treated as an attack, and ends the
 * connection.
 */
const farTooLargeFactor = 8;

/** A decoded header block, with the cached results of its validation. */
export class HeaderBlock {
  readonly list: HeaderList;
  /** The size of the header list: name, value and 32 bytes for each field. */
  readonly listBytes: number;
  /** True if the list exceeds the size limit. `list` then holds only the fields that fit. */
  readonly tooLarge: boolean;
  /**
   * The result of `checkRequest`, `checkResponse` or `checkTrailers`. It is undefined until
   * checked, and "" if the block is valid.
   */
  checkResult: string | undefined = undefined;
  /** The value of content-length, or -1 if it is absent. Validation sets it. */
  contentLength = -1;

  constructor(list: HeaderList, listBytes: number, tooLarge: boolean) {
    this.list = list;
    this.listBytes = listBytes;
    this.tooLarge = tooLarge;
  }
}

/** The reason that decoding failed. Both reasons are connection errors. */
export type DecodeFailure = "compression" | "far-too-large";

class CacheSlot {
  readonly bytes = new Uint8Array(maxCachedBlockBytes);
  length = -1;
  generation = -1;
  kind = -1;
  block: HeaderBlock | undefined = undefined;
}

export class HpackDecoder {
  /** The reason that the last `decode` returned undefined. */
  failure: DecodeFailure = "compression";

  readonly #maxListBytes: number;
  /**
   * The largest size that a dynamic table size update may request: our SETTINGS_HEADER_TABLE_SIZE,
   * but at least the default size.
   */
  readonly #allowedTableBytes: number;
  #maxTableBytes: number;
  #tableBytes = 0;
  // The dynamic table is a ring buffer. Entry i (0 is the newest) is at (#first - i) & #mask.
  readonly #names: string[];
  readonly #values: string[];
  readonly #sizes: Uint32Array;
  readonly #mask: number;
  #first = 0;
  #count = 0;
  /** Incremented whenever the dynamic table changes, which invalidates cached blocks. */
  #generation = 0;
  readonly #cache: (CacheSlot | undefined)[] = new Array(cacheSlots).fill(undefined);
  #scratch = Buffer.allocUnsafeSlow(256);

  // The cursor into the block being decoded.
  #source: Buffer = this.#scratch;
  #at = 0;
  #end = 0;

  constructor(maxTableBytes: number, maxListBytes: number) {
    this.#maxListBytes = maxListBytes;
    // The peer may use the default size until it acknowledges our SETTINGS.
    this.#allowedTableBytes = Math.max(maxTableBytes, defaultTableBytes);
    this.#maxTableBytes = defaultTableBytes;
    let slots = 16;
    while (slots * entryOverheadBytes < this.#allowedTableBytes) slots *= 2;
    this.#mask = slots - 1;
    this.#names = new Array(slots).fill("");
    this.#values = new Array(slots).fill("");
    this.#sizes = new Uint32Array(slots);
  }

  /**
   * Decodes the complete header block in source[start, end). `kind` is 0 for headers and 1 for
   * trailers, which are cached separately because they are validated differently. Returns undefined
   * on a connection error, with the reason in `failure`.
   */
  decode(source: Buffer, start: number, end: number, kind: number): HeaderBlock | undefined {
    const length = end - start;
    if (length > maxCachedBlockBytes) return this.#decodeLong(source, start, end);
    let hash = length;
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + (source[i] as number)) | 0;
    const index = (hash ^ (hash >>> 15)) & (cacheSlots - 1);
    let slot = this.#cache[index];
    if (
      slot !== undefined &&
      slot.length === length &&
      slot.generation === this.#generation &&
      slot.kind === kind
    ) {
      const bytes = slot.bytes;
      let i = 0;
      while (i < length && bytes[i] === source[start + i]) i++;
      if (i === length) return slot.block;
    }
    const generation = this.#generation;
    const block = this.#decodeAll(source, start, end);
    if (block === undefined || generation !== this.#generation) return block;
    if (slot === undefined) {
      slot = new CacheSlot();
      this.#cache[index] = slot;
    }
    for (let i = 0; i < length; i++) slot.bytes[i] = source[start + i] as number;
    slot.length = length;
    slot.generation = generation;
    slot.kind = kind;
    slot.block = block;
    return block;
  }

  /**
   * Decodes a block that is too long to cache. It retains no large buffers, because the connection
   * may then be idle for a long time.
   */
  #decodeLong(source: Buffer, start: number, end: number): HeaderBlock | undefined {
    const scratch = this.#scratch;
    const block = this.#decodeAll(source, start, end);
    if (this.#scratch.length > maxKeptScratchBytes) this.#scratch = scratch;
    this.#source = this.#scratch;
    return block;
  }

  #decodeAll(source: Buffer, start: number, end: number): HeaderBlock | undefined {
    this.#source = source;
    this.#at = start;
    this.#end = end;
    const list: string[] = [];
    let listBytes = 0;
    let fields = 0;
    while (this.#at < end) {
      const byte = source[this.#at] as number;
      let name: string | undefined;
      let value: string | undefined;
      if ((byte & 0x80) !== 0) {
        const index = this.#integer(7);
        name = this.#nameAt(index);
        value = this.#valueAt(index);
        if (name === undefined || value === undefined) return this.#fail("compression");
      } else if ((byte & 0xe0) === 0x20) {
        // A dynamic table size update is allowed only at the start of a block.
        const bytes = this.#integer(5);
        if (fields > 0 || bytes < 0 || bytes > this.#allowedTableBytes) {
          return this.#fail("compression");
        }
        this.#resize(bytes);
        continue;
      } else {
        const indexed = (byte & 0x40) !== 0;
        const index = this.#integer(indexed ? 6 : 4);
        name = index === 0 ? this.#string() : this.#nameAt(index);
        if (name === undefined) return this.#fail("compression");
        value = this.#string();
        if (value === undefined) return this.#fail("compression");
        if (indexed) this.#insert(name, value);
      }
      fields++;
      listBytes += name.length + value.length + entryOverheadBytes;
      if (listBytes <= this.#maxListBytes) list.push(name, value);
      else if (listBytes > this.#maxListBytes * farTooLargeFactor)
        return this.#fail("far-too-large");
    }
    return new HeaderBlock(list, listBytes, listBytes > this.#maxListBytes);
  }

  #fail(failure: DecodeFailure): undefined {
    this.failure = failure;
    return undefined;
  }

  /**
   * Reads a prefixed integer at the cursor. Returns -1 if it is truncated or larger than about
   * 2^28.
   */
  #integer(prefixBits: number): number {
    const source = this.#source;
    const maxPrefix = (1 << prefixBits) - 1;
    let value = (source[this.#at++] as number) & maxPrefix;
    if (value < maxPrefix) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      if (this.#at >= this.#end) return -1;
      const byte = source[this.#at++] as number;
      value += (byte & 0x7f) << shift;
      if ((byte & 0x80) === 0) return value;
    }
    return -1;
  }

  /**
   * Reads a string literal at the cursor. Returns undefined if it is truncated or its Huffman
   * coding is invalid.
   */
  #string(): string | undefined {
    if (this.#at >= this.#end) return undefined;
    const huffman = ((this.#source[this.#at] as number) & 0x80) !== 0;
    const length = this.#integer(7);
    const start = this.#at;
    const end = start + length;
    if (length < 0 || end > this.#end) return undefined;
    this.#at = end;
    if (!huffman) return this.#source.toString("latin1", start, end);
    const maxBytes = maxHuffmanDecodedBytes(length);
    if (this.#scratch.length < maxBytes) this.#scratch = Buffer.allocUnsafeSlow(maxBytes);
    const decoded = huffmanDecode(this.#source, start, end, this.#scratch);
    return decoded < 0 ? undefined : this.#scratch.toString("latin1", 0, decoded);
  }

  #nameAt(index: number): string | undefined {
    if (index <= staticTableLength) return index > 0 ? staticNames[index] : undefined;
    const dynamic = index - staticTableLength - 1;
    return dynamic < this.#count ? this.#names[(this.#first - dynamic) & this.#mask] : undefined;
  }

  #valueAt(index: number): string | undefined {
    if (index <= staticTableLength) return index > 0 ? staticValues[index] : undefined;
    const dynamic = index - staticTableLength - 1;
    return dynamic < this.#count ? this.#values[(this.#first - dynamic) & this.#mask] : undefined;
  }

  #insert(name: string, value: string): void {
    this.#generation++;
    const size = name.length + value.length + entryOverheadBytes;
    this.#evictTo(this.#maxTableBytes - size);
    if (size > this.#maxTableBytes) return;
    this.#first = (this.#first + 1) & this.#mask;
    this.#names[this.#first] = name;
    this.#values[this.#first] = value;
    this.#sizes[this.#first] = size;
    this.#count++;
    this.#tableBytes += size;
  }

  #resize(maxTableBytes: number): void {
    this.#generation++;
    this.#maxTableBytes = maxTableBytes;
    this.#evictTo(maxTableBytes);
  }

  #evictTo(bytes: number): void {
    while (this.#count > 0 && this.#tableBytes > bytes) {
      const last = (this.#first - this.#count + 1) & this.#mask;
      this.#tableBytes -= this.#sizes[last] as number;
      this.#names[last] = "";
      this.#values[last] = "";
      this.#count--;
    }
  }
}
