// Remembers which stored JSON each object in a schema's output came from.
//
// An object is recognized by its identity. Content cannot tell a spread copy from a replacement, or an
// untouched field from one that was assigned the same value. While an update's function runs, an object
// with hidden data therefore carries a symbol, which a spread copies, and its converted fields have
// setters. The results of reads have neither, because they would show in `console.log`.

import * as tree from "./value-tree.ts";

/** A stored value or a part of it. */
export interface Source {
  /** The full name of the key. */
  readonly key: string;
  readonly stored: unknown;
  /** The schema's output, which the caller may mutate. `shown` and `id` describe it as it was read. */
  readonly value: unknown;
  readonly shown: string;
  readonly id: string;
  /** Undefined for a leaf, and for a list that the schema has sorted or filtered. */
  readonly parts: ReadonlyMap<string, Source> | undefined;
  readonly hidden: readonly tree.Difference[];
  readonly parent: Source | undefined;
  /** The name of a converted leaf that an update's function has not assigned. */
  unassignedAt?: string;
}

const mark = Symbol("portal-kv.origin");
/** Beyond this number of keys, a put that drops hidden data may do so without a warning. */
const maxSamples = 10_000;

export class Origins extends WeakMap<object, Source> {
  /** One hidden part of each key that had any when it was last read. It serves only for warnings. */
  readonly samples = new Map<string, tree.Difference>();

  /** Returns a value for the application, and prepares for a put of it if it lacks stored data. */
  handOut(key: string, { json, value }: { json: unknown; value: unknown }): unknown {
    const hidden = tree.hiddenIn(json, value);
    const sample = hidden.find(tree.isStripped) ?? hidden[0];
    this.samples.delete(key);
    if (sample && this.samples.size < maxSamples) this.samples.set(key, sample);
    return sample ? this.trace(key, json, value, true).value : value;
  }

  /**
   * Records the objects of `output`. It copies them, since they may be constants of the schema. The copy
   * of a frozen object is frozen only with `freezes`, because an update has to mark it.
   */
  trace(key: string, stored: unknown, output: unknown, freezes = false, parent?: Source): Source {
    const [value, shown, id] = [tree.copyOf(output), tree.show(output), tree.idOf(output)];
    const hidden = parent?.hidden.length === 0 ? parent.hidden : tree.hiddenIn(stored, value);
    const parts = tree.isAligned(stored, value) ? new Map<string, Source>() : undefined;
    const source = { key, stored, value, shown, id, parts, hidden, parent };
    for (const [name, one] of parts ? Object.entries(value as object) : []) {
      const part = this.trace(key, tree.field(stored, name), one, freezes, source);
      parts?.set(name, part);
      if (part.value !== one) tree.setField(value, name, part.value);
    }
    if (freezes && Object.isFrozen(output)) Object.freeze(value);
    if (value && typeof value === "object") this.set(value, source);
    return source;
  }

  /** Passes the values of `roots` to an update's function, and records its copies and assignments. */
  *lend(roots: readonly (Source | undefined)[], updater: (values: never) => unknown) {
    const values = roots.map((root) => root?.value);
    const objects = roots.some((root) => root?.hidden[0]) ? tree.branchesOf(values) : [];
    const restores = objects.flatMap((one) => observe(one, this.get(one)));
    let result: unknown[] | undefined;
    try {
      result = yield updater(values as never);
      return result;
    } finally {
      for (const restore of restores) restore();
      for (const one of objects.concat(tree.branchesOf(result))) {
        if (mark in one) this.set(one, (one[mark] as () => Source)());
        Reflect.deleteProperty(one, mark);
      }
    }
  }
}

/** Gives an object its mark and its setters, and returns the functions that remove the setters. */
function observe(object: tree.Branch, source: Source | undefined): (() => void)[] {
  // A schema for records refuses symbols, so an object that only holds other objects gets no mark.
  const hides = source?.hidden[0] && (!tree.isContainer(object) || source.hidden.some(isDirect));
  if (source && (hides || !source.parent)) tree.setField(object, mark, () => source);
  return [...((hides && source.parts) || [])].flatMap(([name, part]) => {
    // A nested object may be a fallback, whose fields are not defaults that a write should store.
    if (part.parts || !(part.hidden[0] || (part.stored === undefined && source?.parent))) return [];
    function set(this: unknown, value: unknown) {
      tree.setField(this, name, value);
    }
    Reflect.defineProperty(object, name, { get: () => part.value, set });
    return () => {
      if (Object.getOwnPropertyDescriptor(object, name)?.set !== set) return;
      part.unassignedAt = name;
      set.call(object, part.value);
    };
  });
}

const isDirect = ({ path }: tree.Pin) => path.length === 1;
export const rootOf = (one?: Source): typeof one => (one?.parent ? rootOf(one.parent) : one);
