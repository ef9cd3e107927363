// Converts protobuf responses from this member's services to JSON. Fields are named as in the
// .proto file, 64-bit integers are strings, bytes are base64 and enums are names. Fields with
// default values are omitted.

import { unreachable } from "../../../base/assert.ts";
import { asBuffer } from "../../../base/bytes.ts";
import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { type Field, type MessageTable, messageTable } from "./message-table.ts";

/** Returns the JSON for the message in source[start, end). Throws if the bytes are malformed. */
export function jsonOfMessage(
  table: MessageTable,
  source: Uint8Array,
  start: number,
  end: number,
): string {
  return writeMessage(table, asBuffer(source), start, end);
}

function writeMessage(table: MessageTable, source: Buffer, start: number, end: number): string {
  const reader = new FieldReader(source, start, end);
  const object = new JsonObject(table);
  let text = "{";
  while (reader.next()) text += object.field(source, reader);
  return text + object.end();
}

/** Produces the JSON of one message field by field, starting after its opening brace. */
export class JsonObject {
  readonly table: MessageTable;
  #last: Field | undefined;

  constructor(table: MessageTable) {
    this.table = table;
  }

  /** Returns the JSON for the reader's current field, or "" if the field is omitted. */
  field(source: Buffer, reader: FieldReader): string {
    const field = this.table.byNumber[reader.field];
    if (field === undefined) return "";
    const value =
      field.packed && reader.wireType === WireType.bytes
        ? writePacked(field, source, reader)
        : writeValue(field, source, reader, field.repeated || field.oneof !== "");
    return value === undefined ? "" : this.prefixOf(field) + value;
  }

  /** Returns the punctuation and key that precede the next value of `field`. */
  prefixOf(field: Field): string {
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

/** Returns the JSON of one value, or undefined for a default value unless `keepsZero` is true. */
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

/** Returns the values of a packed field, separated by commas. */
function writePacked(field: Field, source: Buffer, reader: FieldReader): string {
  const values: string[] = [];
  // Packed values have no tags, so add a tag to each one in order to read it with `FieldReader`.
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
