// The pairs that the functions of a combined update pass to each other before their write.

import { KeyValue } from "./key-value.ts";

/** A value that has not been written yet. Its revisions, version and lease are provisional. */
export class InterimPair extends KeyValue {}

export function hasInterim(pairs: readonly (KeyValue | undefined)[]): boolean {
  return pairs.some((pair) => pair instanceof InterimPair);
}

const provisionalFields = ["createRevision", "modRevision", "version", "lease"] as const;

/**
 * Returns the pair that a function receives. The function may change the value in place, which must not
 * affect the result of another. Reading a provisional field sets `reader.needsStored`.
 */
export function copyForFunction(pair: KeyValue, reader: { needsStored?: boolean }): KeyValue {
  const { createRevision, modRevision, version, lease } = pair;
  const [key, value] = [Buffer.from(pair.key), Buffer.from(pair.value)];
  const fields = { key, createRevision, modRevision, version, value, lease };
  const kv = new KeyValue(fields);
  if (!(pair instanceof InterimPair)) return kv;
  // Unlike a proxy, an object with accessors can be cloned and sent to a thread.
  for (const name of provisionalFields)
    Object.defineProperty(kv, name, {
      get() {
        reader.needsStored = true;
        return fields[name];
      },
      set: (assigned) => Reflect.set(fields, name, assigned),
    });
  return kv;
}
