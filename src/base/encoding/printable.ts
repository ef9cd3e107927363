// Makes results with bigints and bytes readable in JSON.stringify and console.log. The hooks are not
// enumerable and the prototype is unchanged, so a result stays deep-equal to a plain object.

import { isUtf8 } from "node:buffer";
import { inspect } from "node:util";
import { asBuffer } from "../bytes.ts";

const jsonHook = { value: fieldsAsJson, writable: true, configurable: true };
const inspectHook = { value: fieldsAsText, writable: true, configurable: true };

/**
 * Adds a `toJSON` to an object or a prototype. It writes bigints as decimal strings, and bytes as
 * text or, if they are not UTF-8, as `{ base64 }`. It covers the object's own fields and the items
 * of its arrays. A nested object needs its own call, unless it is `inspectable`.
 */
export function serializable<Target extends object>(target: Target): Target {
  return Object.defineProperty(target, "toJSON", jsonHook);
}

/**
 * Makes `console.log` show UTF-8 bytes as text. Use it alone for an object without bigints, because
 * released programs may rely on its JSON.
 */
export function inspectable<Target extends object>(target: Target): Target {
  return Object.defineProperty(target, inspect.custom, inspectHook);
}

export function printable<Target extends object>(target: Target): Target {
  return inspectable(serializable(target));
}

/** Reports whether the `toJSON` of `value` comes from this file. */
export function hasReadableJson(value: unknown): boolean {
  return (value as { toJSON?: unknown } | undefined)?.toJSON === fieldsAsJson;
}

function fieldsAsJson(this: object): object {
  // Such a program could serialize results in earlier releases, and keeps its output.
  if ("toJSON" in BigInt.prototype) return { ...this };
  return mapFields(this, (field) => {
    if (Object(field)[inspect.custom] === fieldsAsText) return fieldsAsJson.call(field as object);
    const value = textIfUtf8(field);
    if (ArrayBuffer.isView(value))
      return { base64: asBuffer(value as Uint8Array).toString("base64") };
    return typeof value === "bigint" ? String(value) : value;
  });
}

function fieldsAsText(this: object): object {
  return mapFields(this, textIfUtf8);
}

function textIfUtf8(value: unknown): unknown {
  const bytes = value as Uint8Array;
  return ArrayBuffer.isView(value) && isUtf8(bytes) ? asBuffer(bytes).toString() : value;
}

function mapFields(object: object, convert: (value: unknown) => unknown): object {
  const fields: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(object))
    fields[name] = Array.isArray(value) ? value.map(convert) : convert(value);
  return fields;
}
