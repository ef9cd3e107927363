// Protobuf bytes to JSON, by the message's table: names as in the .proto file, 64-bit integers as strings, bytes in
// base64, enums by name, fields with their default value left out. Reads what our own services wrote.

import { unreachable } from "../../../base/assert.ts";
import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { type Field, type MessageTable, messageTable } from "./message-table.ts";

/** JSON of the message source[start, end). Throws on bytes that are no such message. */
export function jsonOfMessage(
  table: MessageTable,
  source: Uint8Array,
  start: number,
  end: number,
): string {
  const bytes = Buffer.from(source.buffer, source.byteOffset, source.byteLength);
  return writeMessage(table, bytes, start, end);
}

function writeMessage(table: MessageTable, source: Buffer, start: number, end: number): string {
  const reader = new FieldReader(source, start, end);
  const object = new JsonObject(table);
  let text = "{";
  while (reader.next()) text += object.field(source, reader);
  return text + object.end();
}

/** The text of one message behind its opening brace, field by field. */
export class JsonObject {
  readonly table: MessageTable;
  #last: Field | undefined;

  constructor(table: MessageTable) {
    this.table = table;
  }

  /** Of the field that `reader` stands at; "" for one that is left out. */
  field(source: Buffer, reader: FieldReader): string {
    const field = this.table.byNumber[reader.field];
    if (field === undefined) return "";
    const value =
      field.packed && reader.wireType === WireType.bytes
        ? writeRun(field, source, reader)
        : writeValue(field, source, reader, field.repeated || field.oneof !== "");
    return value === undefined ? "" : this.lead(field) + value;
  }

  /** What stands in front of a value of `field`. */
  lead(field: Field): string {
    const last = this.#last;
    if (last === field && field.repeated) return ",";
    this.#last = field;
    const key = field.repeated ? `${field.key}[` : field.key;
    return last === undefined ? key : (last.repeated ? "]," : ",") + key;
  }

  end(): string {
    return this.#last?.repeated ? "]}" : "}";
  }
}

/** Undefined for a default value that is not kept. */
function writeValue(
  field: Field,
  source: Buffer,
  reader: FieldReader,
  keepsZero: boolean,
): string | undefined {
  const { kind } = field;
  switch (kind) {
    case "message":
      return writeMessage(
        messageTable(field.messageName),
        source,
        reader.valueStart,
        reader.valueEnd,
      );
    case "bytes":
      if (reader.valueStart === reader.valueEnd && !keepsZero) return undefined;
      return `"${source.toString("base64", reader.valueStart, reader.valueEnd)}"`;
    case "string":
      if (reader.valueStart === reader.valueEnd && !keepsZero) return undefined;
      return JSON.stringify(source.utf8Slice(reader.valueStart, reader.valueEnd));
    default:
      if (reader.low === 0 && reader.high === 0 && !keepsZero) return undefined;
      return writeNumber(field, kind, reader);
  }
}

function writeNumber(
  field: Field,
  kind: Exclude<Field["kind"], "message" | "bytes" | "string">,
  reader: FieldReader,
): string {
  switch (kind) {
    case "bool":
      return reader.low === 0 && reader.high === 0 ? "false" : "true";
    case "enum": {
      const value = reader.low | 0;
      const name = field.enumByNumber?.get(value);
      return name === undefined ? String(value) : `"${name}"`;
    }
    case "int32":
      return String(reader.low | 0);
    case "uint32":
      return String(reader.low >>> 0);
    case "int64":
    case "uint64":
      return `"${wideInteger(reader, kind === "int64")}"`;
    default:
      return unreachable(kind);
  }
}

function wideInteger({ low, high }: FieldReader, signed: boolean): string {
  if (high < 0x20_0000) return String(high * 0x1_0000_0000 + low);
  const bits = (BigInt(high) << 32n) | BigInt(low);
  return String(signed ? BigInt.asIntN(64, bits) : bits);
}

/** Numbers that stand back to back. */
function writeRun(field: Field, source: Buffer, reader: FieldReader): string {
  const values: string[] = [];
  // Each number is read as a field of its own, with the tag that the run has left out.
  for (let at = reader.valueStart; at < reader.valueEnd; ) {
    let end = at;
    while (((source[end] as number) & 0x80) !== 0) end++;
    const one = Buffer.concat([Buffer.of(0x08), source.subarray(at, end + 1)]);
    const number = new FieldReader(one);
    number.next();
    values.push(writeValue(field, source, number, true) ?? "");
    at = end + 1;
  }
  return values.join(",");
}
