// Applies the changes that an update's function made to a schema's output to the stored JSON.
//
// The function receives the output, but the store holds the input. Passing the whole output back
// would apply every transform again and drop the fields that the schema strips. This three-way merge
// therefore keeps the stored JSON wherever the function returned what it had received.
//
// Invariant: data that the schema hides never moves to another entity. An object is proven to be a
// former one if the function returned that very object, or if it has the same content or `id` within
// a proven parent. Any other object may be an edited copy or a replacement. It borrows the stored JSON
// of a similar object, so that no transform applies twice, and the encoder removes what that JSON hides.

import {
  differences,
  field,
  fieldsOf,
  isRecord,
  isSame,
  nameOf,
  type Path,
  show,
  traitsOf,
} from "./value-tree.ts";

/** A stored value or a part of it, as JSON and as the schema's output. */
export interface Base {
  readonly stored: unknown;
  readonly read: unknown;
}

/** Maps each object that an update's function received to its state before the call. */
export type Origins = Map<unknown, Base | undefined>;

/** The effects of a merge. The strings are the names of paths. */
export interface Merged {
  /** The new input for the schema. */
  readonly draft: unknown;
  /** The former output at each position that the function changed. */
  readonly edits: Map<string, unknown>;
  /** The appended items and new fields. */
  readonly added: [Path, unknown][];
  /** The positions that hold the stored JSON of an object that is not proven to be the same. */
  readonly borrowed: Set<string>;
}

/** Adds the objects in `value` to `origins`. Call it before the function can mutate them. */
export function addOrigins(origins: Origins, value: unknown, base: Base): void {
  if (!isAligned(base, value)) return;
  // A schema may return one constant object in several places.
  origins.set(value, origins.has(value) ? undefined : base);
  for (const [name, one] of Object.entries(value as object))
    if (typeof one === "object") addOrigins(origins, one, partOf(base, name));
}

/** Merges `result` into `root`. `isOwn` states that both are the same entity. */
export function mergeUpdate(origins: Origins, root: Base, result: unknown, isOwn: boolean): Merged {
  const [edits, borrowed] = [new Map<string, unknown>(), new Set<string>()];
  const added: Merged["added"] = [];
  const merge = (similar: Base, next: unknown, isSameEntity: boolean, path: Path): unknown => {
    if (similar.stored === next && similar.read === next) return next;
    const base = origins.get(next) ?? similar;
    const { stored, read } = base;
    const isProven = isSameEntity || origins.get(next) !== undefined;
    if (isProven && isSame(read, next)) return stored;
    if (!isAligned(base, next)) {
      const isEdited = !isSame(read, next);
      if (isEdited) edits.set(nameOf(path), read);
      else if (stored !== read) borrowed.add(nameOf(path));
      return isEdited ? next : stored;
    }
    const mergePart = (name: string, from: Base, isKept: boolean) => {
      const [part, where] = [field(next, name), [...path, name]];
      if (field(read, name) === undefined && !isKept && !origins.has(part))
        added.push([where, part]);
      return merge(from, part, isProven && isKept, where);
    };
    if (!Array.isArray(next)) {
      const fields = fieldsOf(next, stored).map((name) => {
        const [from, part] = [partOf(base, name), field(next, name)];
        const isKept = isRecord(part)
          ? identityOf(part) === identityOf(from.read)
          : from.read !== undefined || part === undefined;
        return [name, mergePart(name, from, isKept)];
      });
      return Object.fromEntries(fields);
    }
    const sources = next.every((one) => origins.get(one)) ? [] : sourcesOf(read as [], next);
    const items = Array.from(next, (_, index) => {
      const [from, isKept] = sources[index] ?? [index, false];
      return mergePart(`${index}`, partOf(base, `${from}`), isKept);
    });
    // An array that reads as it is stored counts as one edit, so that its schema may sort it.
    if (isSame(stored, read) && isSame(items, next)) edits.set(nameOf(path), read);
    return items;
  };
  return { draft: merge(root, result, isOwn, []), edits, added, borrowed };
}

function partOf({ stored, read }: Base, name: string): Base {
  return { stored: field(stored, name), read: field(read, name) };
}

/** Returns true if the input and the output have corresponding parts, and `next` has their type. */
function isAligned({ stored, read }: Base, next: unknown): boolean {
  if (!Array.isArray(next)) return isRecord(next) && isRecord(read) && isRecord(stored);
  if (!Array.isArray(stored) || !Array.isArray(read) || stored.length !== read.length) return false;
  // A schema that sorts the items makes them trade their values.
  const pairs = differences(stored, read)
    .filter((one) => one.given !== undefined && one.read !== undefined)
    .map((one) => [one.given, one.read instanceof Date ? one.read.toJSON() : one.read]);
  const [inputs, outputs] = [0, 1].map((side) => new Set(pairs.map((pair) => pair[side])));
  return !pairs.some(([one, other]) => one !== other && outputs?.has(one) && inputs?.has(other));
}

function identityOf(item: unknown): string {
  return show(field(item, "id") ?? item);
}

/** Returns the index of each item's most similar predecessor, and whether it is the same entity. */
function sourcesOf(before: readonly unknown[], after: readonly unknown[]): [number, boolean][] {
  const index = (items: readonly unknown[]) => {
    const identities = items.map(identityOf);
    const unique = new Map<string, number>();
    for (const [at, one] of identities.entries()) unique.set(one, unique.has(one) ? -1 : at);
    return { identities, unique };
  };
  const [former, current] = [index(before), index(after)];
  const traits = before.map(traitsOf);
  const holders = new Map<string, number>();
  for (const [from, all] of traits.entries()) for (const one of all) holders.set(one, from);
  return current.identities.map((identity, to) => {
    const same = former.unique.get(identity) ?? -1;
    if (same >= 0) return [same, current.unique.get(identity) === to];
    const own = traitsOf(after[to]);
    const score = (from: number) => own.filter((one) => traits[from]?.includes(one)).length;
    const others = own.map((one) => holders.get(one) ?? to);
    return [
      others.reduce((best, one) => (one !== best && score(one) > score(best) ? one : best), to),
      false,
    ];
  });
}
