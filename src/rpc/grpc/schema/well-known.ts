// Converts between protobuf's well-known types and plain JavaScript values, such as Timestamp and
// Date, or Struct and object.

import { types } from "node:util";
import { checkDepth, mismatch, prependPath } from "./field-mismatch.ts";

/** A message loaded at run time, as a plain object of its fields. */
// biome-ignore lint/suspicious/noExplicitAny: field types are unknown until the file is loaded
export type LoadedMessage = { [field: string]: any };

export interface PlainForm {
  /**
   * Converts a plain value to the message's fields. Other values are returned unchanged. Throws a
   * FieldMismatch if the value is invalid.
   */
  toFields(value: unknown, depth: number): unknown;
  /**
   * Returns true if an object looks like the message's fields. Only needed for types whose plain
   * values are also objects.
   */
  isFields?(value: LoadedMessage): boolean;
  /** Converts a message to its plain value. Nested messages have already been converted. */
  toPlain?(message: LoadedMessage): unknown;
}

export const anyName = ".google.protobuf.Any";
export const valueName = ".google.protobuf.Value";

export function plainFormOf(fullName: string): PlainForm | undefined {
  const name = /^\.google\.protobuf\.(\w+)$/.exec(fullName)?.[1] ?? "";
  return /^(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value$/.test(name)
    ? wrapper
    : forms.get(name);
}

/** Returns true for a plain object, including one from another realm. */
export function isPlainObject(value: unknown): value is LoadedMessage {
  if (typeof value !== "object" || value === null) return false;
  const prototype: object | null = Object.getPrototypeOf(value);
  return (
    prototype === Object.prototype ||
    prototype === null ||
    Object.hasOwn(prototype, "isPrototypeOf")
  );
}

/**
 * Returns true for an object whose content is its properties, unlike an array, a Date, a Map or a
 * byte buffer.
 */
export function isRecord(value: unknown): value is LoadedMessage {
  if (typeof value !== "object" || value === null) return false;
  if (value.constructor === Object) return true;
  return !(Array.isArray(value) || ArrayBuffer.isView(value) || opaque.some((is) => is(value)));
}

const opaque = [
  types.isDate,
  types.isMap,
  types.isSet,
  types.isPromise,
  types.isAnyArrayBuffer,
  types.isRegExp,
];

const wrapper: PlainForm = {
  toFields: (value) =>
    isRecord(value) && ("value" in value || (isPlainObject(value) && !("low" in value)))
      ? value
      : { value },
  toPlain: ({ value }) => value,
};

const forms = new Map(
  Object.entries<PlainForm>({
    Timestamp: {
      toFields: timestampOf,
      toPlain: ({ seconds, nanos }) => new Date(Number(seconds) * 1000 + Math.floor(nanos / 1e6)),
    },
    Duration: { toFields: durationOf },
    FieldMask: {
      toFields: (value) => (Array.isArray(value) ? { paths: value } : value),
      toPlain: ({ paths }) => paths,
    },
    Struct: { toFields: structOf, isFields: isStructMessage, toPlain: ({ fields }) => fields },
    ListValue: {
      toFields: (value, depth) => (Array.isArray(value) ? listOf(value, depth) : value),
      toPlain: ({ values }) => values,
    },
    Value: {
      toFields: jsonValueOf,
      isFields: isValueMessage,
      toPlain: (message) =>
        message.kind === undefined || message.kind.startsWith("null")
          ? null
          : message[message.kind],
    },
  }),
);

/**
 * Marks fields that were converted from a plain value, so that they are not mistaken for a plain
 * value again.
 */
export class ConvertedFields {
  readonly fields: LoadedMessage;

  constructor(fields: LoadedMessage) {
    this.fields = fields;
  }
}

const pointInTime = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[-+]\d\d:\d\d)$/i;
/** The valid range of a Timestamp, from the start of year 1 to the start of year 10000. */
const [firstSecond, endSecond] = [-62_135_596_800, 253_402_300_800];

function timestampOf(value: unknown): unknown {
  // Objects from date libraries expose their time through `toJSON`.
  const input =
    isRecord(value) && !("seconds" in value && typeof value.seconds !== "function")
      ? jsonOf(value)
      : value;
  if (isRecord(input)) return input;
  const [, time, fraction = "", zone] =
    (typeof input === "string" && pointInTime.exec(input)) || [];
  const ms = types.isDate(input) ? input.getTime() : time ? Date.parse(time + zone) : Number.NaN;
  const seconds = Math.floor(ms / 1000);
  if (seconds >= firstSecond && seconds < endSecond)
    return { seconds, nanos: (ms - seconds * 1000) * 1e6 + nanosOf(fraction) };
  throw mismatch(
    "a Timestamp",
    value,
    'pass a valid Date, "2030-01-31T12:00:00Z" or { seconds, nanos }',
  );
}

function durationOf(value: unknown): unknown {
  if (isRecord(value)) return value;
  const [, sign, seconds, fraction = ""] =
    (typeof value === "string" && /^(-?)(\d+)(?:\.(\d{1,9}))?s$/.exec(value)) || [];
  if (seconds === undefined)
    throw mismatch("a Duration", value, 'pass "1.5s" or { seconds, nanos }');
  return { seconds: sign + seconds, nanos: (sign ? -1 : 1) * nanosOf(fraction) };
}

function nanosOf(fraction: string): number {
  return Number(fraction.padEnd(9, "0"));
}

function structOf(input: unknown, depth: number): ConvertedFields {
  const value = jsonOf(input);
  if (!types.isMap(value) && !isRecord(value)) throw mismatch("a Struct", input, "pass an object");
  const fields = new Map<unknown, ConvertedFields>();
  for (const [name, inner] of types.isMap(value) ? value : Object.entries(value)) {
    try {
      if (inner !== undefined) fields.set(name, jsonValueOf(inner, depth + 1));
    } catch (error) {
      throw prependPath(`.${name}`, error);
    }
  }
  return new ConvertedFields({ fields });
}

function listOf(items: Iterable<unknown>, depth: number): ConvertedFields {
  const values = Array.from(items, (item, index) => {
    try {
      return jsonValueOf(item, depth + 1);
    } catch (error) {
      throw prependPath(`[${index}]`, error);
    }
  });
  return new ConvertedFields({ values });
}

function jsonValueOf(input: unknown, depth: number): ConvertedFields {
  checkDepth(depth);
  const value = jsonOf(input);
  if (value === null || value === undefined) return new ConvertedFields({ nullValue: 0 });
  if (typeof value === "string") return new ConvertedFields({ stringValue: value });
  if (typeof value === "boolean") return new ConvertedFields({ boolValue: value });
  if (Number.isFinite(value) || (typeof value === "bigint" && Number.isSafeInteger(Number(value))))
    return new ConvertedFields({ numberValue: value });
  if (Array.isArray(value) || types.isSet(value))
    return new ConvertedFields({ listValue: listOf(value, depth + 1) });
  if (isRecord(value) || types.isMap(value))
    return new ConvertedFields({ structValue: structOf(value, depth + 1) });
  throw mismatch("a JSON value", input);
}

/**
 * Applies `toJSON` as JSON.stringify would, except that byte buffers and invalid Dates are returned
 * unchanged.
 */
function jsonOf(value: unknown): unknown {
  const object = value as { toJSON?: unknown } | null | undefined;
  return typeof object?.toJSON === "function" && !ArrayBuffer.isView(value)
    ? (object.toJSON() ?? value)
    : value;
}

function isStructMessage(value: LoadedMessage): boolean {
  const isValue = (inner: unknown) =>
    isRecord(inner) && (isValueMessage(inner) || Object.keys(inner).length === 0);
  return (
    isRecord(value.fields) &&
    Object.keys(value).length === 1 &&
    Object.values(value.fields).every(isValue)
  );
}

function isValueMessage(value: LoadedMessage): boolean {
  const names = Object.keys(value).filter((name) => name !== "kind");
  return (
    names.length > 0 &&
    names.every((name) => /^(null|number|string|bool|struct|list)(V|_v)alue$/.test(name))
  );
}
