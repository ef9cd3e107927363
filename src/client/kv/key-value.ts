// A key with its value and revision metadata, as returned by reads and watches.

import { printable } from "../../base/encoding/printable.ts";
import type { KeyValue as WireKeyValue } from "../../wire/generated/kv.ts";
import { parseJson, toText } from "../bytes.ts";

/** A key and its value. `JSON.stringify` and `console.log` show both as text if they are UTF-8. */
export class KeyValue {
  static {
    printable(KeyValue.prototype);
  }

  /** The key's bytes, without the client's namespace. */
  readonly key: Uint8Array;
  /** The stored bytes. They are empty after a read with `keysOnly`. */
  readonly value: Uint8Array;
  /** The revision at which the key was created. */
  readonly createRevision: number;
  /** The revision at which the key was last modified. */
  readonly modRevision: number;
  /** The number of writes since the key was created. A new key has version 1. */
  readonly version: number;
  /** The ID of the lease that the key is attached to, or 0n if it has none. */
  readonly lease: bigint;

  /** @internal */
  constructor(wire: WireKeyValue) {
    this.key = wire.key;
    this.value = wire.value;
    this.createRevision = wire.createRevision;
    this.modRevision = wire.modRevision;
    this.version = wire.version;
    this.lease = wire.lease;
  }

  /** The key, decoded as UTF-8. */
  get keyText(): string {
    return toText(this.key);
  }

  /** The value, decoded as UTF-8. */
  get text(): string {
    return toText(this.value);
  }

  /** Parses the value as JSON. Throws a `SyntaxError` if it is not valid JSON. */
  json<Value = unknown>(): Value {
    return parseJson(this.value) as Value;
  }
}
