// Compares the inputs and outputs of schemas field by field. Records and arrays are branches.
// Everything else, such as a Date, a Map or a bigint, is a leaf that is compared as a whole.

import { inspect } from "node:util";

export type Path = readonly string[];
type Branch = Record<string, unknown>;

/** A position at which the input of a schema differs from its output. */
export interface Difference {
  readonly path: Path;
  readonly given: unknown;
  readonly read: unknown;
}

/** Lists the deepest positions at which two values differ. A missing field equals undefined. */
export function differences(left: unknown, right: unknown, limit = Infinity): Difference[] {
  const found: Difference[] = [];
  const path: string[] = [];
  const visit = (given: unknown, read: unknown) => {
    const areLists = Array.isArray(given) && Array.isArray(read) && given.length === read.length;
    if (areLists || (isRecord(given) && isRecord(read)))
      for (const name of fieldsOf(given, read)) {
        if (found.length === limit) return;
        const one = field(given, name);
        const other = field(read, name);
        if (one === other) continue;
        path.push(name);
        visit(one, other);
        path.pop();
      }
    else if (typeof given !== typeof read || show(given) !== show(read))
      found.push({ path: [...path], given, read });
  };
  if (left !== right) visit(left, right);
  return found;
}

export function isSame(left: unknown, right: unknown): boolean {
  return left === right || differences(left, right, 1).length === 0;
}

/** Lists the defined leaves with the names of their fields. An item has the name of its array. */
export function leavesOf(value: unknown, name = ""): [name: string, leaf: unknown][] {
  if (Array.isArray(value)) return value.flatMap((one) => leavesOf(one, name));
  if (isRecord(value)) return Object.entries(value).flatMap(([key, one]) => leavesOf(one, key));
  return value === undefined ? [] : [[name, value]];
}

export function nameOf(path: Path): string {
  return path.reduce(childName, "");
}

/** Returns the names of a path and of all its ancestors. */
export function prefixesOf(path: Path): string[] {
  const names = [""];
  for (const part of path) names.push(childName(names.at(-1) as string, part));
  return names;
}

function childName(parent: string, part: string): string {
  return `${parent}/${show(part)}`;
}

/** Returns the value at `path`, or undefined. It follows only own fields. */
export function at(value: unknown, path: Path): unknown {
  return path.reduce(field, value);
}

export function field(value: unknown, name: string): unknown {
  return value && Object.hasOwn(value, name) ? (value as Branch)[name] : undefined;
}

export function fieldsOf(left: unknown, right: unknown): string[] {
  const names = Object.keys(left as object);
  for (const name of Object.keys(right as object))
    if (!Object.hasOwn(left as object, name)) names.push(name);
  return names;
}

/** Returns true for a plain object, and for a class instance whose JSON is its own fields. */
export function isRecord(value: unknown): value is Branch {
  if (typeof value !== "object" || kindOf(value) !== "[object Object]" || hasToJson(value))
    return false;
  return (
    (value?.constructor ?? Object).name === "Object" || Object.keys(value as object).length > 0
  );
}

export function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value);
}

/** Returns a text that identifies the content of a value, including the getters of a class. */
export function show(value: unknown): string {
  if (typeof value === "string") return `${value.length} ${value}`;
  if (Object(value) !== value) return `${typeof value} ${String(value)}`;
  // `inspect` is slow, so it is kept for rare leaves.
  if (value instanceof Date) return `Date ${value.getTime()}`;
  if (Array.isArray(value)) return `[${value.map(show)}]`;
  if (isRecord(value)) return `{${traitsOf(value).sort()}}`;
  const json = hasToJson(value) ? value.toJSON() : undefined;
  const showHidden = kindOf(value) === "[object Object]";
  const limits = { depth: null, maxArrayLength: null, maxStringLength: null };
  return inspect([value, json], { ...limits, showHidden, getters: true });
}

/** Returns a text for each field of a record, or one text for any other value. */
export function traitsOf(value: unknown): string[] {
  if (!isRecord(value)) return [show(value)];
  return Object.keys(value).map((name) => `${show(name)}:${show(value[name])}`);
}

function hasToJson(value: unknown): value is { toJSON(): unknown } {
  return typeof (value as Branch | undefined)?.toJSON === "function";
}
