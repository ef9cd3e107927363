// Compares the inputs and outputs of schemas field by field. Records and arrays are branches.
// Everything else, such as a Date, a Map or a bigint, is a leaf that is compared as a whole.

import { inspect } from "node:util";
import { toJson } from "../../base/encoding/strict-json.ts";

export type Path = readonly string[];
export type Branch = Record<string, unknown>;

/** A value to store at a position. Undefined removes the field. */
export type Pin = { readonly path: Path; readonly read: unknown };
/** A position at which the input of a schema differs from its output. */
export type Difference = Pin & { readonly given: unknown };

/** Lists the deepest positions at which two values differ. A missing field equals undefined. */
export function differences(left: unknown, right: unknown): Difference[] {
  const found: Difference[] = [];
  const visit = (given: unknown, read: unknown, path: Path) => {
    if (haveOneShape(given, read)) {
      for (const name of Object.keys(given as Branch)) {
        const part = field(read, name);
        if ((given as Branch)[name] !== part) visit((given as Branch)[name], part, [...path, name]);
      }
      for (const name of Object.keys(read as Branch))
        if (!Object.hasOwn(given as Branch, name))
          visit(undefined, field(read, name), [...path, name]);
    } else if (typeof given !== typeof read || show(given) !== show(read))
      found.push({ path, given, read });
  };
  if (left !== right) visit(left, right, []);
  return found;
}

export const isSame = (left: unknown, right: unknown) => differences(left, right).length === 0;
export const holds = (value: unknown, { path, read }: Pin) => isSame(at(value, path), read);

/** Lists the stored parts that the schema strips, replaces or transforms, except into a Date. */
export function hiddenIn(stored: unknown, value: unknown): Difference[] {
  return differences(stored, value).filter((one) => one.given !== undefined && !isDate(one.read));
}

export const isStripped = (part: Pin) => part.read === undefined;

/** Returns true if each part of a schema's output comes from the input's part of the same name. */
export function isAligned(input: unknown, output: unknown): output is Branch {
  if (!Array.isArray(input) || !haveOneShape(input, output)) return haveOneShape(input, output);
  if (input.every((one, at) => idOf(one) && idOf(one) === idOf((output as [])[at]))) return true;
  // A schema that sorts the items makes them trade their values.
  const pairs = differences(input, output)
    .map(({ given, read }) => [given, isDate(read) ? read.toJSON() : read])
    .filter(([given, read]) => given !== undefined && read !== undefined && given !== read);
  const [inputs, outputs] = [0, 1].map((side) => new Set(pairs.map((pair) => pair[side])));
  return !pairs.some(([given, read]) => outputs?.has(given) && inputs?.has(read));
}

/** Lists the branches of a schema's input whose parts do not correspond to those of its output. */
export function unalignedIn(json: unknown, read: unknown, path: Path = []): Pin[] {
  if (!isAligned(json, read)) return isBranch(json) ? [{ path, read }] : [];
  return Object.keys(read).flatMap((at) => unalignedIn(field(json, at), read[at], [...path, at]));
}

/** Lists every occurrence of a branch in `value`, without following cycles. */
export function branchesOf(value: unknown, outer: unknown[] = [], found: Branch[] = []): Branch[] {
  if (!isBranch(value) || outer.includes(value)) return found;
  found.push(value);
  for (const part of Object.values(value)) branchesOf(part, [...outer, value], found);
  return found;
}

function haveOneShape(left: unknown, right: unknown): boolean {
  if (Array.isArray(left)) return Array.isArray(right) && left.length === right.length;
  return isRecord(left) && isRecord(right);
}

/** Returns a test of whether a part is at or below the position of one of `parts`. */
export function within(parts: readonly Pin[]): (part: { path: Path }) => boolean {
  const names = new Set(parts.map(({ path }) => nameOf(path)));
  return ({ path }) => names.size > 0 && prefixesOf(path).some((name) => names.has(name));
}

export const nameOf = (path: Path) => JSON.stringify(path);
/** Names a path and all its ancestors. */
export const prefixesOf = (path: Path) => [...path, ""].map((_, end) => nameOf(path.slice(0, end)));

/** Returns a copy of the JSON of `input`, with `pins` applied. */
export function withPins(input: unknown, pins: readonly Pin[] = []): unknown {
  const root = { json: JSON.parse(toJson(input)) };
  for (const { path, read } of pins)
    setField(at(root, ["json", ...path].slice(0, -1)), path.at(-1) ?? "json", read);
  return pins.length > 0 ? withPins(root.json) : root.json;
}

/** Returns true if JSON can represent the pin, and `json` does not hold it yet. */
export function changesJson(json: unknown, { path, read }: Pin): boolean {
  try {
    return read === undefined ? path.length > 0 : !isSame(withPins(read), at(json, path));
  } catch {
    return false;
  }
}

/** Returns the value at `path`, or undefined. It follows only own fields. */
export const at = (value: unknown, path: Path): unknown => path.reduce(field, value);

export function field(value: unknown, name: string): unknown {
  return value && Object.hasOwn(value, name) ? (value as Branch)[name] : undefined;
}

/** Sets an own field, even one named `__proto__`. It leaves a frozen object as it is. */
export function setField(object: unknown, name: PropertyKey, value: unknown): void {
  const descriptor = { value, enumerable: true, writable: true, configurable: true };
  Reflect.defineProperty(Object(object), name, descriptor);
}

/** Returns a text that identifies the `id` of a record, or "" if it has none. */
export function idOf(value: unknown): string {
  return (field(value, "id") ?? "") === "" ? "" : show(field(value, "id"));
}

/** Returns a shallow copy of an array or a plain object, and any other value itself. */
export function copyOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.slice();
  return value && Object.getPrototypeOf(value) === Object.prototype ? { ...value } : value;
}

/** Copies the branches of a value. Unlike its JSON, the copy keeps the fields that are undefined. */
export function cloneOf(value: unknown): unknown {
  if (!isRecord(value)) return Array.isArray(value) ? value.map(cloneOf) : value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, cloneOf(one)]));
}

/** Returns true for a plain object, and for a class instance whose JSON is its own fields. */
export function isRecord(value: unknown): value is Branch {
  if (typeof value !== "object" || !value || hasToJson(value)) return false;
  if ((value.constructor ?? Object).name === "Object") return true;
  return kindOf(value) === "[object Object]" && Object.keys(value).length > 0;
}

export const isBranch = (one: unknown): one is Branch => Array.isArray(one) || isRecord(one);
/** Returns true for a list, and for an object that only holds other objects. */
export const isContainer = (one: Branch) =>
  Array.isArray(one) || Object.values(one).every(isBranch);
export const isDate = (value: unknown) => value instanceof Date;
export const kindOf = (value: unknown): string => Object.prototype.toString.call(value);
const hasToJson = (value: unknown) => typeof (value as Branch).toJSON === "function";

/** Returns a text that identifies the content of a value, including the getters of a class. */
export function show(value?: unknown, outer: unknown[] = []): string {
  if (typeof value === "string") return `${value.length} ${value}`;
  if (typeof value !== "object" || !value) return `${typeof value} ${String(value)}`;
  // `inspect` is slow, so it is kept for rare leaves.
  if (isDate(value)) return `Date ${value.getTime()}`;
  if (outer.includes(value)) return "cycle";
  const showField = (name: string) => show(name) + show(field(value, name), [...outer, value]);
  if (isBranch(value)) return `${Array.isArray(value)}{${Object.keys(value).map(showField)}}`;
  const json = hasToJson(value) && (value as Date).toJSON();
  const showHidden = kindOf(value) === "[object Object]";
  const limits = { depth: null, maxArrayLength: null, maxStringLength: null };
  return inspect([value, json], { ...limits, showHidden, getters: true });
}
