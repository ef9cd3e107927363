// Encodes a protoc-gen-es message into the caller's BinaryWriter, which `toBinary` cannot do.
// `SpareWriter` explains what that saves. The output is identical to that of `toBinary`. Types with
// maps, groups, wrapper types or Struct are not supported.

import type { DescField, DescMessage, Message } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

type Fields = Message & Record<string, unknown>;
// biome-ignore lint/suspicious/noExplicitAny: the descriptor says what it is, and the writer checks it
type Write = (writer: BinaryWriter, value: any) => unknown;

/** The wire type and writer of each scalar type, by its number in descriptor.proto. */
const scalars: Readonly<Record<number, readonly [WireType, Write]>> = {
  1: [WireType.Bit64, (writer, value) => writer.double(value)],
  2: [WireType.Bit32, (writer, value) => writer.float(value)],
  3: [WireType.Varint, (writer, value) => writer.int64(value)],
  4: [WireType.Varint, (writer, value) => writer.uint64(value)],
  5: [WireType.Varint, (writer, value) => writer.int32(value)],
  6: [WireType.Bit64, (writer, value) => writer.fixed64(value)],
  7: [WireType.Bit32, (writer, value) => writer.fixed32(value)],
  8: [WireType.Varint, (writer, value) => writer.bool(value)],
  9: [WireType.LengthDelimited, (writer, value) => writer.string(value)],
  12: [WireType.LengthDelimited, (writer, value) => writer.bytes(value)],
  13: [WireType.Varint, (writer, value) => writer.uint32(value)],
  15: [WireType.Bit32, (writer, value) => writer.sfixed32(value)],
  16: [WireType.Bit64, (writer, value) => writer.sfixed64(value)],
  17: [WireType.Varint, (writer, value) => writer.sint32(value)],
  18: [WireType.Varint, (writer, value) => writer.sint64(value)],
};
const Scalar = { INT32: 5, STRING: 9 } as const;
const Presence = { IMPLICIT: 2, REQUIRED: 3 } as const;

/**
 * Encodes a message. Returns undefined if it does not match its type, so that `toBinary` can
 * produce the error.
 */
export type MessageWriter = (message: Message, writer?: BinaryWriter) => BinaryWriter | undefined;

export function messageWriter(schema: DescMessage): MessageWriter | undefined {
  const all = new Map<DescMessage, Write[]>([[schema, []]]);
  for (const { fields } of all.keys()) {
    if (!fields.every(isPlain)) return undefined;
    for (const { message } of fields) if (message && !all.has(message)) all.set(message, []);
  }
  // The field writers are filled in by a second pass, because message types can be recursive.
  const writerOf = (type: DescMessage) => fieldsWriter(type, all.get(type) as Write[]);
  for (const [{ fields }, writes] of all) {
    const ordered = fields.toSorted((a, b) => a.number - b.number);
    writes.push(...ordered.map((one) => fieldWriter(one, one.message && writerOf(one.message))));
  }
  const write = writerOf(schema);
  return (message, writer = new BinaryWriter()) => {
    try {
      write(writer, message);
      return writer;
    } catch {
      return undefined;
    }
  };
}

function isPlain(field: DescField): boolean {
  if (field.fieldKind === "map") return false;
  if (field.message === undefined) return true;
  return (
    !field.delimitedEncoding &&
    !/^google\.protobuf\.(Struct|\w*Value)$/.test(field.message.typeName)
  );
}

function fieldsWriter({ typeName }: DescMessage, writes: readonly Write[]): Write {
  return (writer, message: Fields) => {
    if (message.$typeName !== typeName) throw new TypeError(`not a ${typeName}`);
    for (const write of writes) write(writer, message);
    if (message.$unknown === undefined) return;
    for (const { no, wireType, data } of message.$unknown) writer.tag(no, wireType).raw(data);
  };
}

function fieldWriter(field: DescField, inner: Write | undefined): Write {
  const { number, localName: name } = field;
  const [wireType, put] = inner
    ? [WireType.LengthDelimited, delimited(inner)]
    : (scalars[field.scalar ?? Scalar.INT32] as readonly [WireType, Write]);
  if (field.fieldKind !== "list") {
    const read = readerOf(field);
    return (writer, message) => {
      const value = read(message);
      if (value !== absent) put(writer.tag(number, wireType), value);
    };
  }
  const { packed } = field;
  const putAll: Write = (writer, items) => {
    for (const item of items) put(packed ? writer : writer.tag(number, wireType), item);
  };
  const putPacked = delimited(putAll);
  return (writer, { [name]: items }) => {
    if (!packed) putAll(writer, items);
    else if (items.length > 0) putPacked(writer.tag(number, WireType.LengthDelimited), items);
  };
}

function delimited(write: Write): Write {
  return (writer, value) => {
    write(writer.fork(), value);
    writer.join();
  };
}

const absent = Symbol("absent");

/**
 * Returns a function that reads a singular field's value, or `absent` if the field is not encoded.
 */
function readerOf(field: DescField): (message: Fields) => unknown {
  const { localName: name, oneof, presence } = field;
  if (oneof !== undefined) {
    return (message) => {
      const chosen = message[oneof.localName] as { case?: string; value?: unknown };
      return chosen.case === name ? chosen.value : absent;
    };
  }
  if (presence === Presence.IMPLICIT) {
    const isZero = field.scalar === Scalar.STRING ? (value: unknown) => value === "" : isZeroValue;
    return ({ [name]: value }) => (isZero(value) ? absent : value);
  }
  return (message) => {
    // Default values live on the prototype, so only an own property counts as set.
    if (message[name] !== undefined && Object.hasOwn(message, name)) return message[name];
    if (presence === Presence.REQUIRED) throw new TypeError(`${name} is not set`);
    return absent;
  };
}

/**
 * Returns whether a value is its type's default. A 64-bit integer may be a string, and -0 is not a
 * default.
 */
function isZeroValue(value: unknown): boolean {
  if (value instanceof Uint8Array) return value.length === 0;
  return Object.is(value, 0) || value === false || value === 0n || value === "0";
}
