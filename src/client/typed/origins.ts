// Remembers which stored JSON each object in a schema's output came from, so that a write can keep the
// data that the schema hides. That data usually belongs to another version of the application.
//
// An object is recognized by its identity. A spread copy has none, and its content cannot tell it
// from a replacement. While an update's function runs, the objects with hidden data therefore carry a
// symbol, which a spread copies. The results of reads never carry it, because it would show in
// `console.log` and make them unequal to a literal.

import { type Difference, differences, field, isRecord, isSame } from "./value-tree.ts";

/** A stored value or a part of it, as JSON and as the schema's output. */
export interface Base {
  readonly stored: unknown;
  readonly read: unknown;
  /** The JSON text of a whole value. */
  readonly text?: string;
}

/** Maps each object that the application received to its state at that time. */
export type Origins = Pick<Map<unknown, Base>, "get" | "has"> & WeakMap<object, Base>;

const mark = Symbol("portal-kv.origin");
type Marked = { [mark]?: () => Base };

/**
 * Adds the objects in `value` to `origins`. With `marked`, it also marks those that hide data and adds
 * them to that set. It returns `value`, in which it may have replaced frozen and shared objects.
 */
export function trace(origins: Origins, value: unknown, base: Base, marked?: Set<unknown>) {
  if (!isAligned(base, value)) return value;
  const conversions = marked ? conversionsOf(base) : [];
  const marks = conversions.length > 0 ? marked : undefined;
  // An object that two reads share is a constant of the schema, and may stand for any stored value.
  const isShared = value === base.read;
  if (isShared && !marks) return value;
  const own = (marks && (isShared || Object.isFrozen(value)) ? copyOf(value) : value) as Marked;
  origins.set(own, base);
  // A schema for records refuses symbols, so an object that only holds other objects gets no mark.
  const isDirect = ({ path }: Difference) => path.slice(1).every((name) => Number(name) >= 0);
  if (marks?.add(own) && isRecord(own) && (base.text || conversions.some(isDirect)))
    Reflect.set(own, mark, () => base);
  for (const [name, one] of Object.entries(own))
    Reflect.set(own, name, trace(origins, one, partOf(base, name), marks));
  return own;
}

/** Removes the marks from `objects` and their parts, and adds the marked copies to `origins`. */
export function unmark(origins: Origins, objects: Set<unknown>): void {
  for (const one of objects) {
    if (!isRecord(one) && !Array.isArray(one)) continue;
    const base = (one as Marked)[mark]?.();
    if (base && hasSameId(base.read, one)) origins.set(one, base);
    Reflect.deleteProperty(one, mark);
    for (const part of Object.values(one)) objects.add(part);
  }
}

/** Lists the stored parts that the schema strips, replaces or transforms, except into a Date. */
export function conversionsOf({ stored, read }: Base): Difference[] {
  const all = differences(stored, read);
  return all.filter((one) => one.given !== undefined && !(one.read instanceof Date));
}

/** Returns true if a conversion looks like stripping, a fallback or a filter, and not a transform. */
export function isHiding({ given, read }: Difference): boolean {
  return !read || typeof read === "string" || (Array.isArray(given) && Array.isArray(read));
}

export function hasSameId(left: unknown, right: unknown): boolean {
  return isSame(field(left, "id"), field(right, "id"));
}

export function partOf({ stored, read }: Base, name: string): Base {
  return { stored: field(stored, name), read: field(read, name) };
}

/** Returns true if the input and the output have corresponding parts, and `next` has their type. */
export function isAligned({ stored, read }: Base, next: unknown): boolean {
  if (!Array.isArray(next)) return isRecord(next) && isRecord(read) && isRecord(stored);
  if (!Array.isArray(stored) || !Array.isArray(read) || stored.length !== read.length) return false;
  // A schema that sorts the items makes them trade their values.
  const pairs = differences(stored, read)
    .filter((one) => one.given !== undefined && one.read !== undefined)
    .map((one) => [one.given, one.read instanceof Date ? one.read.toJSON() : one.read]);
  const [inputs, outputs] = [0, 1].map((side) => new Set(pairs.map((pair) => pair[side])));
  return !pairs.some(([one, other]) => one !== other && outputs?.has(one) && inputs?.has(other));
}

function copyOf(value: unknown): unknown {
  if (Array.isArray(value)) return [...value];
  return value?.constructor === Object ? { ...value } : value;
}
