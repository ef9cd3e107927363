// Parses store entries into validated records.

import type { z } from "zod";
import type { Entry } from "./store.ts";

/** Cache of parsed records. Entries are immutable, so it never needs invalidation. */
const records = new WeakMap<Entry, unknown>();

/**
 * Returns the entry's record, or undefined if it does not match `schema`. The result is cached, so
 * always use the same schema for an entry.
 */
export function recordOf<Schema extends z.ZodType>(
  schema: Schema,
  entry: Entry,
): z.output<Schema> | undefined {
  if (records.has(entry)) return records.get(entry) as z.output<Schema> | undefined;
  const record = parseRecord(schema, entry);
  records.set(entry, record);
  return record;
}

/** Like `recordOf`, but without the cache, for callers that keep the result themselves. */
export function parseRecord<Schema extends z.ZodType>(
  schema: Schema,
  entry: Entry,
): z.output<Schema> | undefined {
  try {
    return schema.safeParse(JSON.parse(textOf(entry))).data;
  } catch {
    return undefined;
  }
}

/**
 * Like `parseRecord`, but drops unknown fields, so that a record from a newer release can still be
 * used. Unknown fields inside a union still fail, because the intended alternative is unclear.
 */
export function parseKnownPart<Schema extends z.ZodType>(
  schema: Schema,
  entry: Entry,
): z.output<Schema> | undefined {
  try {
    const value: unknown = JSON.parse(textOf(entry));
    const { error } = schema.safeParse(value);
    for (const issue of error?.issues ?? []) {
      if (issue.code !== "unrecognized_keys") return undefined;
      const owner = issue.path.reduce<unknown>((at, name) => Reflect.get(Object(at), name), value);
      for (const key of issue.keys) Reflect.deleteProperty(Object(owner), key);
    }
    return schema.safeParse(value).data;
  } catch {
    return undefined;
  }
}

export function textOf({ value }: Entry): string {
  return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("utf8");
}

/** Returns the valid records among the entries under `prefix`. */
export function recordsUnder<Schema extends z.ZodType>(
  entries: readonly Entry[],
  prefix: string,
  schema: Schema,
): z.output<Schema>[] {
  return entries
    .filter(({ key }) => key.startsWith(prefix))
    .map((entry) => recordOf(schema, entry))
    .filter((record) => record !== undefined);
}

/** Parses an entry without a schema, so that rewriting it preserves unknown fields. */
export function jsonOf(entry: Entry): Record<string, unknown> {
  return JSON.parse(textOf(entry)) as Record<string, unknown>;
}
