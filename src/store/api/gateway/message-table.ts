// Field tables for the JSON codec, indexed by field number and by both JSON names. They are built
// once from generated rows, so no message type needs code of its own.

import { assert } from "../../../base/assert.ts";
import { WireType } from "../../../base/encoding/varint.ts";
import {
  enumRows,
  type FieldKind,
  type FieldRow,
  messageRows,
} from "../../../wire/generated/json-tables.ts";

export interface Field {
  readonly number: number;
  /** The name in the .proto file, which responses use. */
  readonly name: string;
  /** The camelCase name, which requests may also use. */
  readonly jsonName: string;
  readonly kind: FieldKind;
  readonly repeated: boolean;
  /**
   * The name of the field's oneof, or "". A oneof field is encoded even when it has the default
   * value.
   */
  readonly oneof: string;
  /** The full name of the field's message type, or "" for a scalar. */
  readonly messageName: string;
  readonly enumByName: ReadonlyMap<string, number> | undefined;
  readonly enumByNumber: ReadonlyMap<number, string> | undefined;
  /** The protobuf tag (field number and wire type). */
  readonly tag: number;
  /** The JSON key with its quotes and colon, such as `"name":`. */
  readonly key: string;
  /**
   * Whether the field is a repeated number, which protobuf packs into one length-delimited value.
   */
  readonly packed: boolean;
}

export interface MessageTable {
  readonly name: string;
  readonly byName: ReadonlyMap<string, Field>;
  readonly byNumber: readonly (Field | undefined)[];
}

/**
 * Returns the table of a message type. Only types that an RPC can carry have one, and any other
 * name fails an assertion.
 */
export function messageTable(name: string): MessageTable {
  const table = tables.get(name);
  assert(table !== undefined, `no JSON table for message ${name}`);
  return table;
}

const enums: ReadonlyMap<string, ReadonlyMap<string, number>> = new Map(
  Object.entries(enumRows).map(([name, values]) => [name, new Map(Object.entries(values))]),
);

const tables: ReadonlyMap<string, MessageTable> = new Map(
  Object.entries(messageRows).map(([name, rows]) => [name, tableOf(name, rows)]),
);

function tableOf(name: string, rows: readonly FieldRow[]): MessageTable {
  const byName = new Map<string, Field>();
  const byNumber: (Field | undefined)[] = [];
  for (const row of rows) {
    const field = fieldOf(row);
    byName.set(field.name, field);
    byName.set(field.jsonName, field);
    byNumber[field.number] = field;
  }
  return { name, byName, byNumber };
}

function fieldOf([number, name, jsonName, kind, repeated, typeName, oneof]: FieldRow): Field {
  const enumByName = kind === "enum" ? enums.get(typeName) : undefined;
  const isBytes = kind === "bytes" || kind === "string" || kind === "message";
  const packed = repeated && !isBytes;
  return {
    number,
    name,
    jsonName,
    kind,
    repeated,
    oneof,
    messageName: kind === "message" ? typeName : "",
    enumByName,
    enumByNumber: enumByName && new Map([...enumByName].map(([text, value]) => [value, text])),
    tag: (number << 3) | (isBytes || packed ? WireType.bytes : WireType.varint),
    key: `${JSON.stringify(name)}:`,
    packed,
  };
}
