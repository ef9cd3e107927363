// The messages as the JSON codec looks them up: fields by either of their JSON names and by number. Made once
// out of the generated rows; no message has code of its own.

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
  /** As in the .proto file; what goes out. */
  readonly name: string;
  /** In camelCase; comes in as well. */
  readonly jsonName: string;
  readonly kind: FieldKind;
  readonly repeated: boolean;
  /** The oneof it belongs to, or "". Such a field is kept even when it is zero. */
  readonly oneof: string;
  /** Full name of a field of kind message. */
  readonly messageName: string;
  readonly enumByName: ReadonlyMap<string, number> | undefined;
  readonly enumByNumber: ReadonlyMap<number, string> | undefined;
  /** Key and wire type in front of each value. */
  readonly tag: number;
  /** `"name":` */
  readonly key: string;
  /** A list of numbers travels as one run of bytes. */
  readonly packed: boolean;
}

export interface MessageTable {
  readonly name: string;
  readonly byName: ReadonlyMap<string, Field>;
  readonly byNumber: readonly (Field | undefined)[];
}

/** Every message that a call can carry. Asking for another one is a bug. */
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
