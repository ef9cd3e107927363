// Translates keys between a namespace and the store by adding or stripping a fixed prefix. An empty
// prefix covers the whole store and copies nothing.

import type { KeyValue as WireKeyValue } from "../../wire/generated/kv.ts";
import { type Bytes, concatBytes, toBytes } from "../bytes.ts";
import { isOpenEnded, prefixEnd, type WireRange } from "./key-range.ts";
import { KeyValue } from "./key-value.ts";

/** Translates keys between a namespace and the store. Only deprecated methods expose it. */
export class Keyspace {
  /** The bytes that precede every key of the namespace in the store. */
  readonly prefix: Uint8Array;

  constructor(prefix: Bytes = "") {
    this.prefix = toBytes(prefix);
  }

  /** Returns a namespace nested inside this one. */
  under(prefix: Bytes): Keyspace {
    return new Keyspace(concatBytes(this.prefix, toBytes(prefix)));
  }

  /** Returns the key with the namespace's prefix added. */
  key(key: Uint8Array): Uint8Array {
    return this.prefix.length === 0 ? key : concatBytes(this.prefix, key);
  }

  /**
   * Returns the range with the namespace's prefix added. An open-ended range stops at the end of
   * the namespace.
   */
  range(range: WireRange): WireRange {
    if (this.prefix.length === 0) return range;
    const { key, rangeEnd } = range;
    // A single zero byte means "from the first key", and the first key of a namespace is the prefix
    // itself.
    const fromStart = isOpenEnded(key) && rangeEnd.length > 0;
    return {
      key: fromStart ? this.prefix : this.key(key),
      rangeEnd:
        rangeEnd.length === 0
          ? rangeEnd
          : isOpenEnded(rangeEnd)
            ? prefixEnd(this.prefix)
            : this.key(rangeEnd),
    };
  }

  /** Converts a stored pair to a `KeyValue` without the namespace's prefix. */
  keyValue(wire: WireKeyValue): KeyValue {
    return new KeyValue(this.prefix.length === 0 ? wire : { ...wire, key: this.#strip(wire.key) });
  }

  /** Returns the keys that belong to the namespace, without its prefix. */
  strip(keys: readonly Uint8Array[]): Uint8Array[] {
    const own = keys.filter(
      (key) => Buffer.compare(key.subarray(0, this.prefix.length), this.prefix) === 0,
    );
    return own.map((key) => this.#strip(key));
  }

  #strip(key: Uint8Array): Uint8Array {
    return key.subarray(this.prefix.length);
  }
}
