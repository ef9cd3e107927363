// Applies the changes that an update's function made to a schema's output to the stored JSON.
//
// The function receives the output, but the store holds the input. Passing the whole output back
// would apply every transform again and drop the fields that the schema strips. This three-way merge
// therefore keeps the stored JSON wherever the function returned what it had received.

import { at, fieldsOf, isRecord, isSame, type Path, show } from "./value-tree.ts";

/** A stored value, as JSON and as the schema's output. */
export interface Base {
  readonly stored: unknown;
  readonly read: unknown;
}

/** Returns the new input for the schema, and reports each changed position with its former output. */
export function mergeUpdate(
  { stored, read }: Base,
  next: unknown,
  onEdit: (path: Path, former: unknown) => void,
  path: Path = [],
): unknown {
  const merge = (from: string, name: string) => {
    const base = { stored: at(stored, [from]), read: at(read, [from]) };
    return mergeUpdate(base, at(next, [name]), onEdit, [...path, name]);
  };
  if (isRecord(stored) && isRecord(read) && isRecord(next))
    return Object.fromEntries(fieldsOf(next, stored).map((name) => [name, merge(name, name)]));
  if (isSame(read, next)) return stored;
  // An array that reads as it is stored is replaced as a whole, so that its schema may sort it.
  if (Array.isArray(stored) && Array.isArray(read) && Array.isArray(next) && !isSame(stored, read))
    return originsOf(read, next).map((from, index) => merge(`${from}`, `${index}`));
  onEdit(path, read);
  return next;
}

/**
 * Returns the former index of each item, or -1 for a new item. The function may have copied, moved
 * and edited the items, so the pairs that share the most fields are matched first.
 */
function originsOf(before: readonly unknown[], after: readonly unknown[]): number[] {
  const former = before.map(traitsOf);
  const holders = new Map(former.flatMap((traits, from) => traits.map((one) => [one, from])));
  const pairs = Array.from(after, traitsOf).flatMap((traits, to) =>
    [to, ...traits.flatMap((one) => holders.get(one) ?? [])].map((from) => {
      const shared = traits.filter((one) => former[from]?.includes(one)).length;
      return { from, to, score: shared + (from === to ? 0.5 : 0) };
    }),
  );
  const origins = Array.from(after, () => -1);
  const unclaimed = new Set(before.keys());
  for (const { from, to } of pairs.sort((left, right) => right.score - left.score))
    if (origins[to] === -1 && unclaimed.delete(from)) origins[to] = from;
  return origins;
}

/** Lists the fields of an item. Strings and `id` count twice, because they tend to identify it. */
function traitsOf(item: unknown): string[] {
  if (!isRecord(item)) return [show(item)];
  return Object.entries(item).flatMap(([name, value]) => {
    const trait = `${name}:${show(value)}`;
    return name === "id" || typeof value === "string" ? [trait, trait] : trait;
  });
}
