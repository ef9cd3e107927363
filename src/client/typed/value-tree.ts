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
export function differences(given: unknown, read: unknown, path: Path = []): Difference[] {
  if (given === read) return [];
  const areLists = Array.isArray(given) && Array.isArray(read) && given.length === read.length;
  if (!areLists && !(isRecord(given) && isRecord(read)))
    return show(given) === show(read) ? [] : [{ path, given, read }];
  return fieldsOf(given, read).flatMap((name) =>
    differences(at(given, [name]), at(read, [name]), [...path, name]),
  );
}

export function isSame(left: unknown, right: unknown): boolean {
  return differences(left, right).length === 0;
}

/** Returns the value at `path`, or undefined. It follows only own fields. */
export function at(value: unknown, path: Path): unknown {
  const field = (one: Branch, name: string) => (Object.hasOwn(one, name) ? one[name] : undefined);
  return path.reduce((one, name) => field(Object(one), name), value);
}

export function fieldsOf(...values: unknown[]): string[] {
  return [...new Set(values.flatMap((value) => Object.keys(value as object)))];
}

/** Returns true for a plain object, and for a class instance whose JSON is its own fields. */
export function isRecord(value: unknown): value is Branch {
  if (kindOf(value) !== "[object Object]" || hasToJson(value)) return false;
  return fieldsOf(value).length > 0 || ((value as object).constructor ?? Object).name === "Object";
}

export function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value);
}

/** Returns a text that identifies the content of a value, including the getters of a class. */
export function show(value: unknown): string {
  if (Object(value) !== value) return `${typeof value} ${String(value)}`;
  const json = hasToJson(value) ? value.toJSON() : undefined;
  const showHidden = kindOf(value) === "[object Object]" && !isRecord(value);
  const limits = { depth: null, maxArrayLength: null, maxStringLength: null };
  return inspect([value, json], { ...limits, showHidden, getters: true });
}

function hasToJson(value: unknown): value is { toJSON(): unknown } {
  return typeof (value as Branch | undefined)?.toJSON === "function";
}
