// Applies the changes that the application made to a schema's output to the stored JSON.
//
// The function receives the output, but the store holds the input. Passing the whole output back
// would apply every transform again and drop the fields that the schema strips. This three-way merge
// therefore keeps the stored JSON wherever the function returned what it had received.
//
// Invariant: data that the schema hides never moves to another entity. An object is proven to be a
// former one if `Origins` knows it, or if it has the same content or `id` within a proven parent. Any
// other object may be an edited copy or a replacement. It borrows the stored JSON of a similar object,
// so that no transform applies twice, and the encoder removes what that JSON hides.
//
// The one exception is a value whose copies cannot be traced, such as a deep clone or the argument of
// a put. There, the object in a field counts as the former one if half of its content is unchanged.
// An item gets no such benefit, because a list often loses one item and gains a similar one.

import {
  type Base,
  conversionsOf,
  hasSameId,
  isAligned,
  isHiding,
  type Origins,
  partOf,
} from "./origins.ts";
import {
  type Difference,
  differences,
  field,
  fieldsOf,
  isRecord,
  isSame,
  leavesOf,
  nameOf,
  type Path,
  show,
  traitsOf,
} from "./value-tree.ts";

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
  /** The first position that loses hidden data, although it may hold an edited copy. */
  readonly doubt: Path | undefined;
}

/** Merges `result` into `root`. `isOwn` states that both are the same entity. */
export function mergeUpdate(
  origins: Origins,
  root: Base,
  result: unknown,
  isOwn: boolean,
  isTraced: boolean,
): Merged {
  const [edits, borrowed] = [new Map<string, unknown>(), new Set<string>()];
  const added: Merged["added"] = [];
  const [doubts, used] = [new Map<unknown, Path>(), new Set<unknown>()];
  const merge = (similar: Base, next: unknown, isSameEntity: boolean, path: Path): unknown => {
    if (similar.stored === next && similar.read === next) return next;
    const base = origins.get(next) ?? containerFor(origins, similar, next) ?? similar;
    const { stored, read } = base;
    const isProven = isSameEntity || origins.has(next);
    if (isProven) used.add(stored);
    if (isProven && isSame(read, next)) return stored;
    const hasParts = isAligned(base, next);
    // A list that the schema filtered or sorted is replaced as a whole. A leaf counts only as an item.
    if (isProven && !hasParts) used.delete(stored);
    const isEntity = hasParts || Number(path.at(-1)) >= 0;
    const mayBeCopy = isProven
      ? !hasParts && Array.isArray(next)
      : isEntity && resembles(read, next);
    const isOwnData = (one: Difference) => isHiding(one) && (!hasParts || one.path.length === 1);
    if (mayBeCopy && conversionsOf(base).some(isOwnData)) doubts.set(stored, path);
    if (!hasParts) {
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
          ? identityOf(part) === identityOf(from.read) ||
            (!isTraced && resembles(from.read, part, 0.5))
          : from.read !== undefined || part === undefined;
        return [name, mergePart(name, from, isKept)];
      });
      return Object.fromEntries(fields);
    }
    const sources = next.every((one) => origins.has(one))
      ? []
      : sourcesOf(origins, read as [], next);
    const items = Array.from(next, (_, index) => {
      const [from, isKept] = sources[index] ?? [index, false];
      return mergePart(`${index}`, partOf(base, `${from}`), isKept);
    });
    // An array that reads as it is stored counts as one edit, so that its schema may sort it.
    if (isSame(stored, read) && isSame(items, next)) edits.set(nameOf(path), read);
    return items;
  };
  const draft = merge(root, result, isOwn, []);
  const doubt = [...doubts].find(([stored]) => !used.has(stored))?.[1];
  return { draft, edits, added, borrowed, doubt };
}

/**
 * Returns true if `next` has the ID of `read` and has changed at most a `share` of its leaves. By
 * default, it may have changed all but one of them, or the only one.
 */
export function resembles(read: unknown, next: unknown, share?: number): boolean {
  if (!isRecord(read) || !isRecord(next)) return isSame(read, next);
  const leaves = leavesOf(read).length;
  const limit = share ? share * leaves : Math.max(1, leaves - 1);
  return hasSameId(read, next) && differences(read, next).length <= limit;
}

/** Returns an empty base for a new list or object into which a received object has moved. */
function containerFor(origins: Origins, { stored }: Base, next: unknown): Base | undefined {
  const empty = Array.isArray(next) ? [] : isRecord(next) && {};
  if (
    stored === undefined &&
    empty &&
    Object.values(next as object).some((one) => origins.has(one))
  )
    return { stored: empty, read: empty };
  return undefined;
}

function identityOf(item: unknown): string {
  return show(field(item, "id") ?? item);
}

/** Returns the index of each item's most similar predecessor, and whether it is the same entity. */
function sourcesOf(
  origins: Origins,
  before: readonly unknown[],
  after: readonly unknown[],
): [number, boolean][] {
  const index = (identities: readonly (string | undefined)[]) => {
    const places = new Map<string | undefined, number[]>();
    for (const [at, one] of identities.entries())
      places.get(one)?.push(at) ?? places.set(one, [at]);
    return places;
  };
  // The items that `origins` knows need no source, and their predecessors are taken.
  const taken = new Set(after.flatMap((one) => (origins.has(one) ? [origins.get(one)?.read] : [])));
  const former = index(before.map((one) => (taken.has(one) ? undefined : identityOf(one))));
  const same = new Map<number | undefined, [number, boolean]>();
  for (const [identity, places] of index(
    after.map((one) => (origins.has(one) ? undefined : identityOf(one))),
  )) {
    const sources = (identity && former.get(identity)) || [];
    // Equal items are paired in order. If one is missing, it is unknown which of them remain.
    for (const [nth, from] of sources.entries())
      same.set(places[nth], [from, places.length >= sources.length]);
  }
  const traits = before.map(traitsOf);
  const holders = new Map<string, number>();
  for (const [from, all] of traits.entries()) for (const one of all) holders.set(one, from);
  return after.map((item, to) => {
    if (same.has(to) || origins.has(item)) return same.get(to) ?? [to, false];
    const own = traitsOf(item);
    const score = (from: number) => own.filter((one) => traits[from]?.includes(one)).length;
    const others = own.map((one) => holders.get(one) ?? to);
    return [
      others.reduce((best, one) => (one !== best && score(one) > score(best) ? one : best), to),
      false,
    ];
  });
}
