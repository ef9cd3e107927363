// The pairs that the functions of a combined update pass to each other before their write.

import { KeyValue } from "./key-value.ts";

/** A value that has not been written yet. Its revisions, version and lease are provisional. */
export class InterimPair extends KeyValue {}

export function hasInterim(pairs: readonly (KeyValue | undefined)[]): boolean {
  return pairs.some((pair) => pair instanceof InterimPair);
}

const provisionalFields = ["createRevision", "modRevision", "version", "lease"] as const;
const source = Symbol("source");
type Reader = { needsStored?: boolean };
type Copy = {
  readonly [source]: { readonly fields: Record<string, unknown>; readonly reader: Reader };
};

/**
 * Unlike a proxy, an object with accessors can be cloned and sent to a thread. All copies share these
 * functions, so that they also share a hidden class.
 */
const accessors = provisionalFields.map((name): [string, PropertyDescriptor] => [
  name,
  {
    enumerable: true,
    configurable: true,
    get(this: Copy) {
      this[source].reader.needsStored = true;
      return this[source].fields[name];
    },
    set(this: Copy, value: unknown) {
      this[source].fields[name] = value;
    },
  },
]);

/**
 * Returns the pair that a function receives. The function may change the value in place, which must not
 * affect the result of another. Reading a provisional field sets `reader.needsStored`.
 */
export function copyForFunction(pair: KeyValue, reader: Reader): KeyValue {
  const { createRevision, modRevision, version, lease } = pair;
  const [key, value] = [Buffer.from(pair.key), Buffer.from(pair.value)];
  const fields = { key, createRevision, modRevision, version, value, lease };
  if (!(pair instanceof InterimPair)) return new KeyValue(fields);
  const copy = Object.assign(Object.create(KeyValue.prototype), { key, value });
  for (const [name, accessor] of accessors) Object.defineProperty(copy, name, accessor);
  return Object.defineProperty(copy, source, { value: { fields, reader }, configurable: true });
}
