// Merges a written value with the stored JSON. It never runs the schema.
//
// An update's function receives the schema's output, but the store holds the input. The merge puts the
// stored input back wherever the output is unchanged, so that no transform applies twice.
//
// Invariant: the fields that the schema strips pass only to the same record, the "heir". That is the
// received object or its spread copy, an object with the same `id` in the same parent, or the result of
// an update of the key. An object with another `id` is never the heir, and content proves nothing. An
// object that is used several times passes its fields on only in its former place.

import { type Origins, rootOf, type Source } from "./origins.ts";
import * as tree from "./value-tree.ts";

export interface Write {
  readonly isPut?: boolean;
  readonly hidden: "keep" | "drop" | undefined;
  /** The stored value and the new value of each key. */
  readonly roots: readonly (Source | undefined)[];
  readonly values: readonly unknown[];
}

/** A written part, with the stored part that it replaces. */
export type Edit = tree.Pin & { readonly source: Source | undefined };
export type Merged = ReturnType<ReturnType<typeof merge>>;
/** States whether the enclosing object is the original, another heir, unknown or another record. */
type Scope = "original" | "heir" | "unknown" | "other";

/**
 * Returns a function that merges one key. Its result holds the new input for the schema (`draft`), the
 * positions that the caller changed (`edits`), the outputs without input in objects that are not heirs
 * (`derived`), the hidden data that must stay (`kept`), and that whose loss deserves a warning (`lost`).
 */
export function merge(origins: Origins, write: Write) {
  const { isPut, hidden, roots, values } = write;
  const { identify, pairItems } = matcher(origins, write);
  return (index: number) => {
    const [written, root] = [values[index], roots[index]];
    const [edits, derived, kept, lost]: [Edit[], Edit[], tree.Pin[], tree.Pin[]] = [[], [], [], []];
    /** Returns the input for `value`, which takes the place of `former`. */
    const build = (value: unknown, path: tree.Path, scope: Scope, former?: Source): unknown => {
      if (former && value === former.stored && value === former.value) return value;
      const { source, isTraced, isOther, isHeir } = identify(value, path, scope, former);
      const isLeaf = !source?.parts || tree.kindOf(value) !== tree.kindOf(source.value);
      if (source && isLeaf) {
        const isEqual = tree.show(value) === source.shown;
        // A copied field counts as written, since `{ ...seat, role }` looks like `{ ...seat }`.
        const isUntouched = scope === "original" && source.unassignedAt === path.at(-1);
        const stays =
          isEqual && (isUntouched || (isHeir && source.hidden[0] && (isTraced || hidden)));
        if (stays || (source.hidden[0] && (isEqual || Array.isArray(source.stored))))
          (stays ? kept : lost).push({ path, read: source.stored });
        if (isEqual && source.stored === undefined && (scope === "other" || scope === "unknown"))
          derived.push({ path, read: value, source });
        // Unless the input stays, the encoder replaces it wherever no transform needs it.
        if (stays || (isEqual && !isPut && !tree.isBranch(source.stored))) return source.stored;
      }
      if (isLeaf) edits.push({ path, read: value, source });
      if (!tree.isBranch(value)) return value;

      const proven = value === source?.value && !isPut ? "original" : "heir";
      // A new list or map has no identity of its own, so its items still belong to the enclosing record.
      const isTransparent = scope !== "unknown" && tree.isContainer(value);
      const unproven = isOther || isTraced ? "other" : isTransparent ? "heir" : "unknown";
      const buildPart = (name: string, part: Source | undefined) =>
        build(tree.field(value, name), [...path, name], isHeir ? proven : unproven, part);
      if (Array.isArray(value))
        return pairItems(value, source).map((part, at) => buildPart(`${at}`, part));
      const parts = isLeaf ? undefined : source?.parts;
      const names = new Set([...Object.keys(value), ...(parts?.keys() ?? [])]);
      const fields = [...names].map((name) => [name, buildPart(name, parts?.get(name))]);
      for (const [name, read] of parts ? Object.entries(source?.stored as object) : []) {
        if (names.has(name) || (isOther && !isTraced)) continue;
        (isHeir ? kept : lost).push({ path: [...path, name], read });
        if (isHeir) fields.push([name, read]);
      }
      return Object.fromEntries(fields);
    };
    const isFromElsewhere = (origins.get(written as object) ?? root)?.key !== root?.key;
    const scope = (isPut || isFromElsewhere) && !tree.idOf(written) ? "unknown" : "heir";
    const draft = build(written, [], scope, root);
    return { isPut, roots, written, draft, edits, derived, kept, lost: hidden ? [] : lost };
  };
}

/** Limits a merge with an earlier read to the hidden fields that `root` still holds unchanged. */
export function stillIn(root: Source, merged: Merged): Merged {
  const nameOf = ({ path, read }: tree.Pin) => tree.show([path.at(-1), read]);
  const stored = root.hidden.map(({ path, given }) => ({ path, read: given }));
  const [now, then] = [new Set(stored.map(nameOf)), new Set(merged.kept.map(nameOf))];
  const kept = merged.kept.filter((one) => now.has(nameOf(one)));
  const bare = merged.kept.map(({ path }) => ({ path, read: tree.at(merged.written, path) }));
  const lost = stored.filter((one) => !then.has(nameOf(one)));
  return { ...merged, draft: tree.withPins(merged.draft, [...bare, ...kept]), kept, lost };
}

/** Returns the functions that relate the parts of the written values to the stored ones. */
function matcher(origins: Origins, { hidden, roots, values }: Write) {
  const originOf = (value: unknown) => {
    const origin = origins.get(value as object);
    return roots.includes(rootOf(origin)) ? origin : undefined;
  };
  // A key that is neither deleted nor given a received object still uses its own record.
  const held = roots.filter((_, at) => typeof values[at] !== "symbol" && !originOf(values[at]));
  const uses = new Map<Source | undefined, number>();
  for (const one of [...held, ...tree.branchesOf(values).map(originOf)])
    uses.set(one, (uses.get(one) ?? 0) + 1);

  /** Finds the predecessor of each item. Equal content or position does not make it an heir. */
  const pairItems = (items: unknown[], list: Source | undefined) => {
    const byName = new Map<string, Source | undefined>();
    for (const one of list?.parts?.values() ?? [])
      byName.set(one.id || one.shown, byName.has(one.id) ? undefined : one);
    return Array.from(items, (item, at) => {
      const [origin, here] = [originOf(item), list?.parts?.get(`${at}`)];
      if (origin?.id === tree.idOf(item))
        return origin.value === item && origin.parent === list ? origin : undefined;
      const name = tree.idOf(item) || tree.show(item);
      if (here?.shown === name) return here;
      const hasShifted =
        uses.has(here) || (hidden === "keep" && items.length !== list?.parts?.size);
      return byName.has(name) || hasShifted ? byName.get(name) : here;
    });
  };

  /** Finds the stored part that `value` came from or replaces, and decides whether it is the heir. */
  const identify = (value: unknown, path: tree.Path, scope: Scope, former?: Source) => {
    const [origin, id] = [originOf(value), tree.idOf(value)];
    // A copy that takes the ID of the record in its new place is that record.
    const source = origin && (origin.id === id || !id || former?.id !== id) ? origin : former;
    const isOther = scope === "other" || (source !== undefined && source.id !== id);
    const isAlone = uses.get(source) === 1;
    const hasPlace = scope !== "unknown" && (id !== "" || (path.length === 0 && isAlone));
    const isProven = origin && source === origin ? isAlone || origin === former : hasPlace;
    const isDeclared = hidden === "keep" && (path.length === 0 || !uses.has(source));
    const isHeir = !isOther && hidden !== "drop" && (isProven || isDeclared);
    if (isDeclared && isHeir && path.length > 0) uses.set(source, 1);
    return { source, isTraced: origin !== undefined, isOther, isHeir };
  };
  return { identify, pairItems };
}
