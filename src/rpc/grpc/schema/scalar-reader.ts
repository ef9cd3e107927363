// Validates scalar values and converts them to the form that protobufjs encodes. On its own,
// protobufjs coerces anything, so "abc" becomes 0 and an unsigned -1 becomes 4294967295.
// Unambiguous conversions, such as "5" to 5, are accepted.

import { types } from "node:util";
import type protobuf from "protobufjs";

/**
 * Returns the converted value, or undefined if the value is invalid. It is never called with null
 * or undefined.
 */
export type ScalarReader = (value: unknown) => unknown;

export function scalarReader(type: string): ScalarReader {
  const isUnsigned = /^(uint|fixed)/.test(type);
  if (type.endsWith("32")) return int32Reader(isUnsigned ? 0 : -(2 ** 31));
  if (type.endsWith("64")) return int64Reader(isUnsigned);
  return { string: textOf, bytes: bytesOf, bool: booleanOf, float: floatOf }[type] ?? numberOf;
}

/**
 * Returns a reader for enum names and numbers. An open enum also accepts unknown numbers, which a
 * newer schema may define.
 */
export function enumReader(type: protobuf.Enum): ScalarReader {
  // protobufjs's type declarations omit the features that it resolves from the syntax and options.
  const isOpen = (type as { _features?: { enum_type?: string } })._features?.enum_type !== "CLOSED";
  return (input) => {
    const value = typeof input === "string" && /^-?\d+$/.test(input) ? Number(input) : input;
    if (typeof value === "string")
      return Object.hasOwn(type.values, value) ? type.values[value] : undefined;
    const fits =
      typeof value === "number" && (value | 0) === value && (isOpen || value in type.valuesById);
    return fits ? value : undefined;
  };
}

function numberOf(value: unknown): number | undefined {
  if (typeof value === "number") return value;
  if (typeof value === "symbol" || Array.isArray(value) || Object.getPrototypeOf(value) === null)
    return undefined;
  const number = Number(value);
  return Number.isNaN(number) && value !== "NaN" ? undefined : number;
}

function floatOf(value: unknown): number | undefined {
  const number = numberOf(value);
  return Number.isFinite(number) && !Number.isFinite(Math.fround(number as number))
    ? undefined
    : number;
}

/**
 * Returns a reader for 32-bit integers. Like the 64-bit reader, it truncates fractions, so that
 * `Date.now() / 1000` works.
 */
function int32Reader(min: number): ScalarReader {
  return (value) => {
    const whole = Math.trunc(numberOf(value) ?? Number.NaN);
    return whole >= min && whole < min + 2 ** 32 ? whole : undefined;
  };
}

function int64Reader(isUnsigned: boolean): ScalarReader {
  return (value) => {
    const small = typeof value === "bigint" ? Number(value) : value;
    if (Number.isSafeInteger(small)) return isUnsigned && (small as number) < 0 ? undefined : small;
    if (isLong(value)) return value;
    const whole = bigintOf(value);
    if (
      whole === undefined ||
      whole !== (isUnsigned ? BigInt.asUintN(64, whole) : BigInt.asIntN(64, whole))
    )
      return undefined;
    const near = Number(whole);
    if (Number.isSafeInteger(near)) return near;
    return {
      low: Number(BigInt.asIntN(32, whole)),
      high: Number(BigInt.asIntN(32, whole >> 32n)),
      unsigned: isUnsigned,
    };
  };
}

function bigintOf(value: unknown): bigint | undefined {
  if (typeof value === "bigint") return value;
  const number = numberOf(value);
  if (number === undefined || !Number.isFinite(number)) return undefined;
  // Parse the digits of a string or a decimal object directly, to avoid losing precision.
  const digits =
    typeof value === "number" ? null : /^\s*([-+]?\d+)(\.\d*)?\s*$/.exec(String(value));
  return BigInt(digits?.[1] ?? Math.trunc(number));
}

/** Returns true for a Long, as used by the `long` package and protobufjs. */
function isLong(value: unknown): boolean {
  const { low, high } = value as Partial<protobuf.Long>;
  return Number.isInteger(low) && Number.isInteger(high);
}

/**
 * Converts a value to a string if it has a meaningful string form. A URL has one, but a plain
 * object does not.
 */
function textOf(value: unknown): string | undefined {
  if (typeof value === "string") return value;
  if (typeof value === "function" || typeof (value as object).toString !== "function")
    return undefined;
  const text = String(value);
  return text.startsWith("[object ") ? undefined : text;
}

/** Converts a value to bytes. A string is decoded as base64, as in protobuf's JSON mapping. */
function bytesOf(value: unknown): Uint8Array | undefined {
  if (types.isUint8Array(value)) return value;
  // Accept the form that JSON.stringify produces for a Buffer.
  const { type, data } = value as { type?: unknown; data?: unknown };
  if (type === "Buffer" && Array.isArray(data)) return bytesOf(data);
  if (Array.isArray(value)) {
    return value.every((byte) => Number.isInteger(byte) && byte >= -128 && byte < 256)
      ? Buffer.from(value)
      : undefined;
  }
  const isBase64 =
    typeof value === "string" && value.length % 4 !== 1 && /^[\w+/-]*={0,2}$/.test(value);
  return isBase64 ? Buffer.from(value, "base64") : undefined;
}

function booleanOf(value: unknown): boolean | undefined {
  if (typeof value === "boolean") return value;
  if (typeof value === "function" || types.isPromise(value)) return undefined;
  return value !== "false" && value !== "0" && Boolean(value);
}
