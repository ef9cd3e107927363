// Values of programs as JSON. What JSON has no form for gets the usual one: bytes are base64, bigints are strings of
// digits, dates are ISO 8601, other typed arrays are arrays, an error has its message beside its fields.
// What JSON.stringify would lose without a word is refused.

import { types } from "node:util";
import { asBuffer } from "../bytes.ts";
import { Status, StatusError } from "../status.ts";
import { isBytes, typeName, viewAsBytes } from "./to-bytes.ts";

const serializableTags: ReadonlySet<string> = new Set([
  "Object",
  "Array",
  "String",
  "Number",
  "Boolean",
]);

/** Deeper values are taken for ones that contain themselves. */
const maxDepth = 200;

/**
 * As JSON.stringify, but loses nothing. Throws a StatusError INVALID_ARGUMENT for a promise, Map, Set, iterator or bare Error,
 * for NaN, Infinity and an invalid date, and for a value inside itself.
 */
export function toJson(value: unknown): string {
  const text = needsReplacer(value, "", 0)
    ? JSON.stringify(value, replacer)
    : JSON.stringify(value);
  if (text === undefined) throw serializationError(typeName(value), "", "give a value");
  return text;
}

/** Promises, and the queries of database libraries that run when they are awaited. */
export function isThenable(value: unknown): boolean {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}

/** True when the value holds something that JSON.stringify alone would get wrong. Copies nothing. */
function needsReplacer(value: unknown, field: string, depth: number): boolean {
  if (typeof value !== "object" || value === null) {
    if (typeof value !== "number" || Number.isFinite(value)) return typeof value === "bigint";
    throw serializationError(String(value), field, "give a finite number, or null");
  }
  if (isThenable(value)) throw serializationError(typeName(value), field, "await it first");
  if (!isPlain(value)) {
    if (isBytes(value)) return true;
    if (types.isDate(value)) {
      if (!Number.isNaN(value.getTime())) return false;
      throw serializationError("an invalid Date", field, "give a valid one, or null");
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
  // That form may hold anything.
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

/** Classes of programs are written by their fields, be it none. Those of the language keep their content elsewhere. */
function wouldBeLost(value: object): boolean {
  if (hasToJson(value)) return false;
  if (types.isMap(value) || types.isSet(value)) return true;

  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  return Object.keys(value).length === 0 && !serializableTags.has(tag);
}

/** `this` has the value as it was before its own toJSON, which Buffers have. */
function replacer(this: unknown, key: string, value: unknown): unknown {
  const original = (this as Record<string, unknown>)[key];
  if (isBytes(original)) return asBuffer(viewAsBytes(original) as Uint8Array).toString("base64");
  // What a toJSON gives has not been looked at yet.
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
