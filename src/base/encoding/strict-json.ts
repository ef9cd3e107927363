// Serializes user values as JSON, and rejects values that JSON.stringify would silently lose.
//
// Types that JSON lacks get their usual encoding. Bytes become base64, bigints become decimal
// strings, dates become ISO 8601 strings and other typed arrays become arrays. An error becomes its
// own fields plus its message.

import { types } from "node:util";
import { asBuffer } from "../bytes.ts";
import { Status, StatusError } from "../status.ts";
import { hasReadableJson } from "./printable.ts";
import { isBytes, typeName, viewAsBytes } from "./to-bytes.ts";

const serializableTags: ReadonlySet<string> = new Set([
  "Object",
  "Array",
  "String",
  "Number",
  "Boolean",
]);

/** A value that is nested deeper than this is assumed to be circular. */
const maxDepth = 200;

/**
 * Like JSON.stringify, but never loses data. Throws a StatusError with INVALID_ARGUMENT for a
 * promise, Map, Set, iterator, Error without own fields, NaN, Infinity, invalid date or circular
 * value.
 */
export function toJson(value: unknown): string {
  const text = needsReplacer(value, "", 0)
    ? JSON.stringify(value, replacer)
    : JSON.stringify(value);
  if (text === undefined)
    throw serializationError(typeName(value), "", "pass a value that JSON can represent");
  return text;
}

/**
 * Returns true for promises and other thenables, such as the lazy queries of database libraries.
 */
export function isThenable(value: unknown): boolean {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}

/**
 * Returns true if the value contains something that plain JSON.stringify would encode wrongly.
 * Throws if it contains something that cannot be encoded. Makes no copy.
 */
function needsReplacer(value: unknown, field: string, depth: number): boolean {
  if (typeof value !== "object" || value === null) {
    if (typeof value !== "number" || Number.isFinite(value)) return typeof value === "bigint";
    throw serializationError(String(value), field, "pass a finite number, or null");
  }
  if (isThenable(value)) throw serializationError(typeName(value), field, "await it first");
  if (!isPlain(value)) {
    if (isBytes(value)) return true;
    if (types.isDate(value)) {
      if (!Number.isNaN(value.getTime())) return false;
      throw serializationError("an invalid Date", field, "pass a valid Date, or null");
    }
    if (types.isTypedArray(value)) {
      for (const item of value) needsReplacer(item, field, depth);
      return true;
    }
    if (wouldBeLost(value))
      throw serializationError(typeName(value), field, "turn it into an object or an array");
  }
  if (depth === maxDepth) {
    throw serializationError(
      "the value",
      "",
      `it contains itself, or is more than ${maxDepth} levels deep`,
    );
  }
  // The result of toJSON could contain anything, so the replacer has to check it.
  if (hasToJson(value)) return true;
  let found = value instanceof Error;
  if (Array.isArray(value)) {
    for (const item of value) if (needsReplacer(item, field, depth + 1)) found = true;
  } else {
    for (const key in value) {
      if (needsReplacer((value as Record<string, unknown>)[key], key, depth + 1)) found = true;
    }
  }
  return found;
}

function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === Array.prototype;
}

function hasToJson(value: object): boolean {
  return typeof (value as { readonly toJSON?: unknown }).toJSON === "function";
}

/**
 * Returns true for built-in types that keep their content in internal slots. Instances of user
 * classes are written as their fields, even if they have none.
 */
function wouldBeLost(value: object): boolean {
  if (hasToJson(value)) return false;
  if (types.isMap(value) || types.isSet(value)) return true;

  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  return Object.keys(value).length === 0 && !serializableTags.has(tag);
}

/**
 * The replacer for JSON.stringify. It reads the original from `this`, because `value` has already
 * been through toJSON, which Buffer defines.
 */
function replacer(this: unknown, key: string, converted: unknown): unknown {
  const original = (this as Record<string, unknown>)[key];
  if (isBytes(original)) return asBuffer(viewAsBytes(original) as Uint8Array).toString("base64");
  // The bytes in a client's result become base64 too, although its toJSON would write text.
  const value = hasReadableJson(original) ? original : converted;
  // The result of toJSON has not been validated yet.
  if (value !== original) needsReplacer(value, key, 0);
  if (types.isTypedArray(value)) return [...value];
  if (value instanceof Error) return { ...value, message: value.message };
  return typeof value === "bigint" ? value.toString() : value;
}

function serializationError(what: string, field: string, advice: string): StatusError {
  const place = field === "" ? "" : ` (in ${JSON.stringify(field)})`;
  const text = `Cannot write ${what} as JSON: ${advice}${place}`;
  return new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}
